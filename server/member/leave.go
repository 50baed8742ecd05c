package member

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/cluster/strong"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/server/relocated"
	"github.com/varve-db/varve/shard/move"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

// Leave makes a store that was one of a cluster's that of a single node: of a folder that
// was reset to be alone, or one that was put back from a member's backup. What its logs hold
// is applied to it first, by a cluster of this node alone. Open opens the database on the
// log that it is given. A store that has no log stays as it is.
func Leave(ctx context.Context, o Options, store kv.Engine, open func(tsdb.SharedLog) (*tsdb.DB, error)) error {
	if err := leave(ctx, o, store, open, func(bool) error { return whole(store) }); err != nil {
		return fmt.Errorf("make the store that of a single node: %w", err)
	}
	return nil
}

// leave calls check with false before it applies the logs, and with true afterwards: they may have a newer map.
func leave(ctx context.Context, o Options, store kv.Engine, open func(tsdb.SharedLog) (*tsdb.DB, error), check func(bool) error) error {
	was, replicated, err := join.Look(o.Folder, store)
	if err != nil {
		return err
	}
	if replicated {
		if err := check(false); err != nil {
			return err
		}
		if !was.Leaving {
			if was, err = join.Reset(o.Folder, store, join.ResetOptions{Alone: true, Random: o.Random}); err != nil {
				return err
			}
		}
		o.Log.Info("the store was a cluster's: what its logs hold is applied, then it is that of a single node", "complete_until", was.Complete)
		if err := applyAll(ctx, o, store, was, open); err != nil {
			return err
		}
		if err := check(true); err != nil {
			return err
		}
		if err := relocated.NoteOpenVotes(store, o.Now()); err != nil {
			return err
		}
	} else if was.Cluster == "" {
		return nil
	}
	return join.Leave(o.Folder, store)
}

// whole refuses the store of one shard: a single node would serve it as if it had all samples.
func whole(store kv.Reader) error {
	err := join.Whole(store)
	if errors.Is(err, directory.ErrPart) {
		return fmt.Errorf("%w. Start it with --cluster.join; after varve restore, varve cluster restore brings the other shards. "+
			"To export its data, add --read-only", err)
	}
	return err
}

// applyAll applies the logs of a store that was reset.
func applyAll(ctx context.Context, o Options, store kv.Engine, was join.Copy, open func(tsdb.SharedLog) (*tsdb.DB, error)) (err error) {
	m := &Member{options: o, store: store}
	m.samples = m.newSamples()
	m.samples.KeepDeletionsIn(store)
	if m.catalog, err = catalog.Open(store); err != nil {
		return err
	}
	m.shards = new(Shards) // The log of a cluster that has shrunk to one shard has maps.
	shard := max(was.Shard, placement.First)
	if m.shards.Directory, err = directory.Open(store, directory.Options{Shard: shard, Applying: m.applyingMap}); err != nil {
		return err
	}
	m.host, err = log.Open(log.Options{
		ID: was.ID, Store: store, Send: func(uint64, []byte) {}, Now: o.Now, Random: o.Random, Logger: o.Log,
	})
	if err != nil {
		return err
	}
	db, err := open(m.samples)
	if err != nil {
		return errors.Join(err, m.Stop())
	}
	ctx, end := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	defer func() {
		end(nil)
		running.Wait()
		err = errors.Join(err, m.Stop(), db.Close())
	}()
	if m.known, err = tenant.Open(ctx, store, tenant.Options{Max: -1, Now: o.Now, Log: o.Log}); err != nil {
		return err
	}
	moves := move.Options{
		Directory: m.shards.Directory, DB: db, Store: store, Tenants: m.known, Deletions: m.deletionsForMoves, Now: o.Now, Log: o.Log,
	}
	if m.shards.mover, err = move.Open(moves); err != nil {
		return err
	}
	if m.values, err = strong.Open(m.host, join.GroupValues, store); err != nil {
		return err
	}
	if err := m.samples.Open(m.host, db); err != nil {
		return err
	}
	// The log may hold more than fits into memory, so flushes run beside it.
	for _, run := range []func(context.Context) error{m.host.Run, m.samples.Run, db.Run} {
		running.Go(func() {
			if err := run(ctx); err != nil {
				end(err)
			}
		})
	}
	for _, g := range m.Logs() {
		if err := g.Barrier(ctx); err != nil {
			return err
		}
	}
	if err := db.FinishAdoption(ctx); err != nil {
		return err
	}
	return m.flushAll(ctx, db)
}

const flushLook = 50 * time.Millisecond

// flushAll returns once all samples that are in the log now are in partitions.
func (m *Member) flushAll(ctx context.Context, db *tsdb.DB) error {
	last := m.samples.Log().Status().Applied
	if err := m.samples.Turn(ctx, last); err != nil {
		return err
	}
	for {
		if err := db.Flush(ctx); err != nil {
			return err
		}
		if db.Unflushed() > last { // deletions that are under way hold epochs back
			return nil
		}
		if !sleep.For(ctx, flushLook) {
			return context.Cause(ctx)
		}
	}
}
