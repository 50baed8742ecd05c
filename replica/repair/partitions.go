package repair

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"golang.org/x/time/rate"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/block"
)

// Peer is another node.
type Peer struct {
	Name, Address string
}

// PartitionStore is the store below the database.
type PartitionStore interface {
	Tables
	kv.Checkpointer
	Disk() kv.Disk
}

// PartitionOptions say what is repaired, and from where.
type PartitionOptions struct {
	DB    *tsdb.DB
	Store PartitionStore
	// Peers returns the other members that are up, and whether those are all.
	Peers func() (up []Peer, all bool)
	Dial  func(ctx context.Context, address string) (net.Conn, error)
	// Unfit returns why this node must neither change its samples nor give them to others, or nil.
	Unfit func() error
	// Rate bounds the bytes per second that this node sends; 0: no limit.
	Rate int64
}

// Partitions repairs this node's samples from other replicas, and is their source in turn.
type Partitions struct {
	o     PartitionOptions
	queue *Queue
	rate  *rate.Limiter
	// fetched are the partitions whose copy has arrived while damaged tables were pending. Only the repairer uses it.
	fetched map[tsdb.PartitionKey]bool
}

// causes are those of the flaws that a database reports.
var causes = map[tsdb.Flaw]Cause{
	tsdb.Unreadable: Unreadable, tsdb.Incomplete: Incomplete, tsdb.MissedDeletion: MissedDeletion, tsdb.Discarded: Discarded,
}

// Watch queues the damage that db finds, before the database's jobs run. It first sets the marks of
// an earlier process again. With repairs the database expects other replicas to have its data.
func (q *Queue) Watch(db *tsdb.DB, repairs bool) error {
	earlier := q.Status().Pending
	err := db.Watch(tsdb.Watcher{Repairs: repairs, Found: func(p tsdb.PartitionKey, flaw tsdb.Flaw, reason error) error {
		text, _, _ := strings.Cut(reason.Error(), "\n")
		return q.Note(Damage{Kind: Samples, Cause: causes[flaw], Partition: (*Partition)(&p), Reason: text})
	}})
	for _, d := range earlier {
		switch p := (*tsdb.PartitionKey)(d.Partition); {
		case p == nil:
		case d.Cause == MissedDeletion:
			err = errors.Join(err, db.Hide(*p, tsdb.MissedDeletion, errors.New(d.Reason)))
		case d.Cause == Discarded:
			err = errors.Join(err, db.Hide(*p, tsdb.Discarded, errors.New(d.Reason)))
		case repairs:
			db.Mark(*p)
		}
	}
	if err != nil {
		return fmt.Errorf("mark damaged partitions: %w", err)
	}
	return nil
}

// NewPartitions registers the repairer of samples with q.
func NewPartitions(q *Queue, o PartitionOptions) *Partitions {
	const burstBytes = 1 << 20
	r := &Partitions{o: o, queue: q, rate: rate.NewLimiter(rate.Inf, burstBytes), fetched: map[tsdb.PartitionKey]bool{}}
	if o.Rate > 0 {
		r.rate.SetLimit(rate.Limit(o.Rate))
	}
	q.Handle(Samples, r.repair)
	return r
}

// Outvoted queues a partition of which most replicas have other samples. Nodes are all those that
// differ from most.
func (r *Partitions) Outvoted(p tsdb.PartitionKey, nodes []string) error {
	r.o.DB.Mark(p)
	return r.queue.Note(Damage{Kind: Samples, Cause: Outvoted, Partition: (*Partition)(&p), Unsound: nodes, Reason: "most replicas have other samples"})
}

func (r *Partitions) repair(ctx context.Context, d Damage) (source string, err error) {
	if err := r.o.Unfit(); err != nil {
		return "", fmt.Errorf("%w: %w", ErrWait, err)
	}
	if d.Partition == nil {
		source, err = r.removeTables(ctx, &d)
		if err == nil && r.pendingTables() <= 1 {
			clear(r.fetched)
		}
	} else {
		source, err = r.replace(ctx, &d)
		if err == nil {
			r.releaseTables(*d.Partition)
		}
	}
	if errors.Is(err, tsdb.ErrBusy) || errors.Is(err, kv.ErrFull) {
		err = fmt.Errorf("%w: %w", ErrWait, err)
	}
	return source, err
}

// fromAny calls try with each peer until one is a source.
func (r *Partitions) fromAny(d *Damage, try func(Peer) error) (source string, err error) {
	var reasons []string
	peers, allIncomplete := r.o.Peers()
	for _, peer := range peers {
		if slices.Contains(d.Unsound, peer.Name) {
			continue
		}
		err := try(peer)
		if !errors.Is(err, errSource) {
			return peer.Name, err
		}
		allIncomplete = allIncomplete && errors.Is(err, tsdb.ErrIncomplete)
		reasons = append(reasons, fmt.Sprintf("%s gives %v", peer.Name, err))
	}
	if allIncomplete && d.Cause == Incomplete {
		return "", errLost
	}
	if len(reasons) == 0 {
		reasons = []string{"no node that could give it is up"}
	}
	return "", fmt.Errorf("%w: there is no sound source: %s", ErrWait, strings.Join(reasons, "; "))
}

// replace fetches a partition.
func (r *Partitions) replace(ctx context.Context, d *Damage) (source string, err error) {
	p := tsdb.PartitionKey(*d.Partition)
	source, err = r.fromAny(d, func(peer Peer) error {
		return r.o.DB.Repair(ctx, p, func(need tsdb.Standing, begin func(tsdb.Manifest) error, row func(key, value []byte) error) error {
			err := r.ask(ctx, peer.Address, question{Partition: p, Need: need}, begin, row)
			if err == nil && d.Cause == Outvoted {
				err = r.keepOutvoted(ctx, p)
			}
			return err
		})
	})
	if errors.Is(err, errLost) {
		r.o.DB.Unmark(p)
	}
	if !r.queue.HasRows([]byte{keyspace.Partitions}, []byte{keyspace.Partitions + 1}) {
		return source, err
	}
	r.fetched[p] = err == nil || block.IsDamage(err)
	if block.IsDamage(err) {
		err = fmt.Errorf("%w: a damaged table has to leave the store first: %w", ErrWait, err)
	}
	return source, err
}

// pendingTables counts the damage of tables that have rows of partitions.
func (r *Partitions) pendingTables() (n int) {
	for _, p := range r.queue.Status().Pending {
		if p.overlaps([]byte{keyspace.Partitions}, []byte{keyspace.Partitions + 1}) {
			n++
		}
	}
	return n
}

// awaitCopies queues the partitions that a damaged table costs, and returns ErrWait until a copy of each has arrived.
func (r *Partitions) awaitCopies(table *Damage, damaged []tsdb.PartitionKey) (wait error) {
	pending := r.queue.Status().Pending
	for _, p := range damaged {
		if r.fetched[p] {
			continue
		}
		d := Damage{Kind: Samples, Cause: Unreadable, Partition: (*Partition)(&p), Reason: table.Reason}
		wait = fmt.Errorf("%w: the table stays until the %s are replaced", ErrWait, d.What())
		switch i := slices.IndexFunc(pending, func(other Pending) bool { return other.joins(&d) }); {
		case i < 0 || pending[i].Cause == Incomplete:
			r.o.DB.Mark(p)
			if err := r.queue.Note(d); err != nil {
				return err
			}
		case pending[i].Error != "":
			wait = fmt.Errorf("%w: %s", wait, strings.TrimPrefix(pending[i].Error, ErrWait.Error()+": "))
		}
	}
	return wait
}

// rewriteBytesMax bounds the rows that are rewritten to remove a table: flushes wait for it.
const rewriteBytesMax = 1 << 30

// removeTables takes damaged tables out of the store, once copies have replaced the partitions that they cost.
// Until then varve check --repair may correct the tables. A table can also make the copy unreadable. Then that
// partition is hidden and fetched again, if another replica can still read it. A checkpoint keeps the table meanwhile.
func (r *Partitions) removeTables(ctx context.Context, d *Damage) (source string, err error) {
	if gone, err := d.FilesGone(r.o.Store); gone || err != nil {
		return "", err
	}
	if size, err := r.o.Store.Disk().Usage(d.Lower, d.Upper); err == nil && size > rewriteBytesMax {
		return "", fmt.Errorf("%w: the table overlaps %d bytes of rows, more than %d", ErrWholeStore, size, rewriteBytesMax)
	}
	if err := r.o.DB.Recovered(ctx); err != nil {
		return "", err
	}
	damaged, err := r.o.DB.DamagedIn(ctx, d.Lower, d.Upper)
	if err == nil {
		err = r.awaitCopies(d, damaged)
	}
	if err != nil {
		return "", err
	}
	need, err := r.o.DB.Standing()
	if err != nil {
		return "", err
	}
	for _, p := range damaged {
		source, err = r.fromAny(d, func(peer Peer) error {
			begin, row := func(tsdb.Manifest) error { return nil }, func(_, _ []byte) error { return nil }
			return r.ask(ctx, peer.Address, question{Partition: p, Need: need, Probe: true}, begin, row)
		})
		if err != nil {
			return "", err
		}
	}
	return source, r.discard(ctx, d, damaged)
}

// discard removes damaged tables, and hides the partitions that lose rows by that.
func (r *Partitions) discard(ctx context.Context, d *Damage, damaged []tsdb.PartitionKey) error {
	if len(damaged) > 0 {
		if err := r.keepTables(d); err != nil {
			return err
		}
	}
	for _, p := range damaged {
		if err := r.o.DB.Hide(p, tsdb.Discarded, errors.New(d.Reason)); err != nil {
			return err
		}
	}
	return r.o.DB.RewriteRows(ctx, d.Lower, d.Upper)
}

// FilesGone reports whether the damage is of tables, and all of them have left the store.
func (d *Damage) FilesGone(store Tables) (bool, error) {
	for _, file := range d.Files {
		if rows, err := store.RowsIn(file); err != nil || len(rows) > 0 {
			return false, err
		}
	}
	return len(d.Files) > 0 && len(d.Files) < filesMax && len(d.Upper) > 0, nil
}
