package tsdb

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/read"
	"github.com/varve-db/varve/tsdb/view"
)

// loadGenerations lists what can be read, and removes what was left behind by a
// drop that did not come to its end or did not know of it: a flush that was
// reported as failed may be there all the same. It returns those that can be read, and
// those whose summaries cannot.
func (u *upkeep) loadGenerations(ctx context.Context) (readable []block.Generation, damaged []block.ID, err error) {
	listed, err := u.listGenerations(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("list partitions: %w", err)
	}
	u.generations.next = max(u.generations.next, 1)
	staged := u.moves.stage().ids()
	for _, id := range staged {
		u.generations.next = max(u.generations.next, id.Generation+1)
	}
	// A damaged directory lists them too.
	listed.Readable = slices.DeleteFunc(listed.Readable, func(g block.Generation) bool { return slices.Contains(staged, g.ID) })
	orphans := slices.DeleteFunc(slices.Clone(listed.Orphans), func(id block.ID) bool { return slices.Contains(staged, id) })
	var batch kv.Batch
	for _, g := range listed.Damaged {
		u.generations.next = max(u.generations.next, g.ID.Generation+1)
		if g.ID.Start+u.width.Milliseconds() <= u.horizon.Load() {
			block.Generation{ID: g.ID}.DeleteSummaries(&batch)
			orphans = append(orphans, g.ID)
			continue
		}
		damaged = append(damaged, g.ID)
		u.damages.Note(read.Damage{ID: g.ID, Flush: read.DamagedWhole}, g.Err)
	}
	readable = slices.DeleteFunc(listed.Readable, func(g block.Generation) bool {
		if g.ID.Start+g.Flushes[len(g.Flushes)-1].Width > u.horizon.Load() {
			return false
		}
		g.DeleteSummaries(&batch)
		orphans = append(orphans, g.ID)
		return true
	})
	if len(batch.Ops()) > 0 {
		if err := u.store.Apply(&batch, kv.Sync); err != nil {
			return nil, nil, fmt.Errorf("drop partitions below the horizon: %w", err)
		}
	}
	for _, id := range orphans {
		u.generations.next = max(u.generations.next, id.Generation+1)
		if id.IsMonth() {
			continue
		}
		lower, upper := id.Span()
		if err := u.store.Excise(ctx, lower, upper); err != nil {
			return nil, nil, fmt.Errorf("remove dropped %s: %w", id, err)
		}
	}
	u.current.Swap(func(v *view.View) {
		for _, g := range readable {
			u.generations.next = max(u.generations.next, g.ID.Generation+1)
			v.Set(g)
		}
	})
	return readable, damaged, u.loadMonths(ctx, listed.Orphans)
}

// listGenerations reads the directory. Where that cannot be read, all generations with a
// summary count, and none is taken for dropped.
func (u *upkeep) listGenerations(ctx context.Context) (block.Listing, error) {
	damaged := func(key []byte, err error) {
		u.metrics.damaged.Inc()
		u.log.Error("rows of a partition cannot be read", "behind", fmt.Sprintf("%x", key), "error", err)
	}
	listed, err := block.List(ctx, u.store, damaged)
	if err == nil || !unreadable(err) {
		return listed, err
	}
	u.log.Error("the directory of partitions cannot be read: all that have a summary are served; run varve check --repair", "error", err)
	ids, err := block.Rows{Reader: u.store, Damaged: damaged}.IDs(ctx)
	if err != nil {
		return listed, err
	}
	var batch kv.Batch
	for _, id := range ids {
		// Rows of one that was dropped may still be there: no other gets its number.
		u.generations.next = max(u.generations.next, id.Generation+1)
		if block.CheckListed(u.store, id.DirectoryKey()) == nil {
			batch.Set(id.DirectoryKey(), nil)
		}
	}
	directory := memkv.New(memkv.Options{})
	if err := directory.Apply(&batch, kv.NoSync); err != nil {
		return listed, err
	}
	listed, err = block.List(ctx, relisted{u.store, directory}, func([]byte, error) {})
	listed.Orphans = nil
	return listed, errors.Join(err, directory.Close())
}

// relisted reads a store whose directory is damaged: all generations that have a summary
// are in it.
type relisted struct {
	kv.Reader
	directory kv.Reader
}

func (r relisted) Scan(lower, upper []byte) (kv.Iterator, error) {
	if len(lower) > 0 && lower[0] == keyspace.Generations {
		return r.directory.Scan(lower, upper)
	}
	return r.Reader.Scan(lower, upper)
}

// dropFlushedLog removes the log rows of flushed epochs and all marks of such but the
// last, which keeps epoch numbers from being used again. Where marks cannot be read, the
// flushes tell, and it is not sure that no later epoch was: a log row that stays then is
// read once more, and does no harm.
func (u *upkeep) dropFlushedLog(ctx context.Context) (last uint64, unsure bool, err error) {
	v, err := u.current.Acquire()
	if err != nil {
		return 0, false, err
	}
	for _, g := range v.Generations {
		for _, f := range g.Flushes {
			last = max(last, f.Epoch)
		}
	}
	u.current.Release(v)
	rows := block.Rows{Reader: u.store, Damaged: func(_ []byte, err error) {
		unsure = true
		u.log.Error("marks of flushed epochs cannot be read", "error", err)
	}}
	marked := false
	err = rows.Walk(ctx, []byte{keyspace.FlushedEpochs}, func(key, _ []byte) ([]byte, error) {
		if len(key) == 9 {
			last, marked = max(last, binary.BigEndian.Uint64(key[1:])), true
		}
		return nil, nil
	})
	if err != nil || !marked && !unsure {
		return last, unsure, err
	}
	u.flushed.Store(last)
	var batch kv.Batch
	batch.DeleteRange(epochKey(keyspace.FlushedEpochs, 0), epochKey(keyspace.FlushedEpochs, last))
	if err = u.dropLog(kv.Sync); err == nil {
		err = u.store.Apply(&batch, kv.NoSync)
	}
	// A full disk must not end the start. The replay skips these rows, and the next flush drops them.
	if err != nil && !errors.Is(err, kv.ErrFull) {
		return 0, false, fmt.Errorf("drop flushed log: %w", err)
	}
	return last, unsure, nil
}
