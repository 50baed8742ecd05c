package tsdb

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// refRange is the references of an epoch's log in [from, to).
type refRange struct{ from, to uint64 }

var allRefs = refRange{0, math.MaxUint32 + 1}

func (r refRange) has(ref index.Ref) bool { return uint64(ref) >= r.from && uint64(ref) < r.to }

// flushInPasses stores the i-th logged epoch, whose beginning has filled the pool.
//
//  1. A pass reads all records of the epoch, but only the rows of a range of references. A
//     reference names one series for the whole epoch, so each sample belongs to one pass.
//  2. A pass that fills the pool is thrown away, and tried again with a narrower range.
//  3. Any other is written into tables of its own generations, and leaves the memory.
//  4. One Ingest stores all tables with the epoch's mark. A crash before it has stored nothing.
//
// After an error the epoch is either stored, or ready to be loaded from its beginning.
func (r *replayer) flushInPasses(ctx context.Context, i int) error {
	u := r.upkeep
	u.flushMu.Lock()
	defer u.flushMu.Unlock()
	u.dropMu.Lock()
	defer u.dropMu.Unlock()
	started := u.now()
	id := r.logged[i].ID
	u.log.Info("an epoch does not fit the memory, and is read in passes", "epoch", id)
	f := flusher{upkeep: u, writer: block.NewWriter(u.store)}
	defer f.writer.Abandon()
	r.narrow(i)
	before := r.count
	err := r.writePasses(ctx, i, &f)
	r.only = allRefs
	if err == nil {
		slices.SortStableFunc(f.done, compareParts) // later passes have higher generations
		err = f.announce(f.done)
	}
	if err == nil {
		err = f.ingest(ctx)
	}
	if err != nil {
		u.unsettled = f.doubtful
		r.count = before
		return errors.Join(fmt.Errorf("flush epoch %d in passes: %w", id, err), r.rewindLocked(ctx, i))
	}
	r.next = logPlace{id + 1, 0}
	u.flushed.Store(id)
	took := u.now().Sub(started)
	u.metrics.flushed(&f, took)
	u.log.Info("epoch flushed", "epoch", id, "samples", f.samples, "generations", len(f.done),
		"chunk_bytes", f.chunkBytes, "conflicts", f.conflicts, "seconds", took.Seconds())
	return u.dropFlushed(id)
}

// writePasses takes steps 1 to 3, and leaves the epoch empty.
func (r *replayer) writePasses(ctx context.Context, i int, f *flusher) error {
	for {
		if err := r.rewindLocked(ctx, i); err != nil || r.only.from == allRefs.to {
			return err
		}
		e := r.logged[i]
		width := r.only.to - r.only.from
		bytesMax := r.stepBytesMax()
		half := (r.charge() + bytesMax) / 2
		if width == 1 { // one series cannot be divided
			bytesMax = math.MaxInt64
		}
		r.beyond = allRefs.to
		whole, err := r.load(ctx, e.ID, bytesMax)
		if err != nil {
			return err
		}
		if !whole {
			r.narrow(i)
			continue
		}
		if err := f.addPass(ctx, e); err != nil {
			return err
		}
		bytes := r.charge()
		r.upkeep.log.Info("pass written", "epoch", e.ID, "samples", e.Samples(), "memory_bytes", bytes)
		r.count.inPasses += e.Samples()
		if bytes < half || width == 1 {
			width *= 2
		}
		r.only = refRange{r.beyond, min(r.beyond+width, allRefs.to)}
	}
}

// narrow takes back the counts of a pass that has filled the pool. It cuts the range to half of
// the series that were met, since the unread records have more samples of them.
func (r *replayer) narrow(i int) {
	if r.epoch != r.logged[i] { // others filled the pool before the first record
		return
	}
	r.count = r.before
	switch met := r.current.logged(); {
	case len(met) > 0:
		r.only.to = max(uint64(met[len(met)/2]), r.only.from+1)
	default:
		r.only.to = (r.only.from + r.only.to + 1) / 2
	}
}

// addPass writes what one pass has read into new generations.
func (f *flusher) addPass(ctx context.Context, e *view.OpenEpoch) error {
	u := f.upkeep
	if f.epoch != nil {
		f.conflicts += int(f.epoch.Conflicts()) // the metrics ask only the last pass
	}
	f.epoch = &view.Epoch{OpenEpoch: e}
	parts, err := u.split(e.Epoch, math.MaxInt64)
	if err != nil {
		return err
	}
	all := func(*openGeneration) bool { return true }
	u.generations.close(all)
	parts = f.place(parts)
	u.generations.close(all)
	for _, p := range parts {
		if err := f.add(ctx, p); err != nil {
			return err
		}
		if err := f.writer.Cut(); err != nil { // other passes have keys between two partitions
			return err
		}
	}
	f.order = index.Order{}
	u.noteLateWrite(e)
	return nil
}
