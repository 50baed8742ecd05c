package tsdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/internal/invariant"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/head"
	"github.com/varve-db/varve/tsdb/view"
)

// Flush writes all that has been appended out as chunks. With a shared log, a replica that
// follows writes out what its leader has closed.
func (u *upkeep) Flush(ctx context.Context) error {
	if err := u.epochs.freeze(ctx); err != nil && !errors.Is(err, ErrFollowing) {
		return err
	}
	return u.flushFrozen(ctx)
}

// flushFrozen flushes the frozen epochs, oldest first.
func (u *upkeep) flushFrozen(ctx context.Context) error {
	if err := u.epochs.Recovered(ctx); err != nil {
		return err
	}
	return u.flushThrough(ctx, math.MaxUint64)
}

// flushThrough flushes the frozen epochs up to last, which must be whole in memory.
func (u *upkeep) flushThrough(ctx context.Context, last uint64) error {
	u.flushMu.Lock()
	defer u.flushMu.Unlock()
	for {
		v, err := u.current.Acquire()
		if err != nil {
			return err
		}
		i := slices.IndexFunc(v.Epochs, func(e *view.Epoch) bool { return !e.Flushed })
		var e *view.Epoch
		if i >= 0 && i < len(v.Epochs)-1 && v.Epochs[i].ID <= last && !u.epochs.held(v.Epochs[i].ID) {
			e = v.Epochs[i]
		}
		if e != nil {
			u.current.AwaitsAppends.Store(true)
			e.Active.Wait()
			u.current.AwaitsAppends.Store(false)
			err = u.flush(ctx, e)
		}
		u.current.Release(v)
		if err != nil {
			return err
		}
		if e == nil && u.epochs.recovering() { // see dropFlushed
			return nil
		}
		if e == nil {
			return u.dropHeldLog()
		}
		u.makeRoom()
	}
}

// flush writes a frozen epoch out as chunks of the partitions it touches. All
// of it, and the mark that it is flushed, become durable and visible at once.
func (u *upkeep) flush(ctx context.Context, e *view.Epoch) error {
	invariant.Check(e.ID > u.flushed.Load(), "epochs are flushed once, and in order", e.ID, u.flushed.Load())
	started := u.now()
	parts, err := u.split(e.Epoch, u.presentFrom(e))
	if err != nil {
		return fmt.Errorf("flush epoch %d: %w", e.ID, err)
	}
	f := flusher{upkeep: u, epoch: e, writer: block.NewWriter(u.store)}
	defer f.writer.Abandon()
	u.dropMu.Lock()
	stored := false
	if u.unsettled {
		stored, err = f.adopt(ctx)
	}
	if err == nil && !stored {
		err = f.commit(ctx, parts)
	}
	u.dropMu.Unlock()
	if u.unsettled = err != nil && (u.unsettled || f.doubtful); err != nil {
		f.undo()
		return fmt.Errorf("flush epoch %d: %w", e.ID, err)
	}
	u.flushed.Store(e.ID)
	if err := u.dropFlushed(e.ID); err != nil {
		return fmt.Errorf("flush epoch %d: %w", e.ID, err)
	}
	swept := u.sweepAfter(e, started)
	took := u.now().Sub(started)
	u.metrics.flushed(&f, took)
	u.log.Info("epoch flushed", "epoch", e.ID, "samples", f.samples, "partitions", len(f.done),
		"chunk_bytes", f.chunkBytes, "conflicts", f.conflicts, "series_swept", swept, "seconds", took.Seconds())
	return nil
}

// dropFlushed removes the marks before that of the last flushed epoch, and the log of all. It needs no
// sync: the mark makes recovery skip the rows.
func (u *upkeep) dropFlushed(epoch uint64) error {
	for _, waiting := range u.current.FrozenEpochs() {
		invariant.Check(waiting.ID > epoch, "an epoch leaves the log only after its flush", waiting.ID, epoch)
	}
	var batch kv.Batch
	batch.DeleteRange(epochKey(keyspace.FlushedEpochs, 0), epochKey(keyspace.FlushedEpochs, epoch))
	if err := u.store.Apply(&batch, kv.NoSync); err != nil {
		return err
	}
	if u.epochs.recovering() && u.epochs.options.LogHold != nil {
		return nil // The log's readers are still being set up. The first Step asks them.
	}
	return u.dropLog(kv.NoSync)
}

// part is what an epoch holds of a partition.
type part struct {
	view.Partition
	refs   []index.Ref
	spread head.Spread
	into   *openGeneration
	begins bool // it is the first flush of into
}

func compareParts(a, b *part) int {
	return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Start, b.Start))
}

// split finds the partitions that the epoch touches, in key order, with the
// series that have something in each. It marks series with a sample from present on as current.
func (u *upkeep) split(e *head.Epoch, present int64) ([]*part, error) {
	width := u.width.Milliseconds()
	parts := map[view.Partition]*part{}
	var starts []int64 // the windows of one series
	var current []index.Current
	tenants := u.table.Tenants()
	err := e.Series(func(s *head.Series) error {
		current = appendCurrent(current, s, present)
		starts = starts[:0]
		add := func(t int64) {
			if n := len(starts); n > 0 && t >= starts[n-1] && t < starts[n-1]+width {
				return
			}
			starts = append(starts, view.StartOf(t, width))
		}
		if s.Open.Count > 0 {
			add(s.Open.MinTime)
			var cursor head.Cursor
			for next := starts[0] + width; next+width <= s.Open.MaxTime; next = starts[len(starts)-1] + width {
				t, err := e.FirstFrom(s.Ref, &cursor, next) // A partition between the first and the last may have nothing.
				if err != nil {
					return err
				}
				add(t)
			}
			add(s.Open.MaxTime)
		}
		for _, x := range s.Extra {
			add(x.Time)
		}
		for _, x := range s.Exemplars {
			add(x.Timestamp)
		}
		tenant := tenants.Tenant(s.Ref)
		if len(starts) > 1 {
			slices.Sort(starts)
			starts = slices.Compact(starts)
		}
		for _, start := range starts {
			p := parts[view.Partition{Tenant: tenant, Start: start}]
			if p == nil {
				p = &part{Partition: view.Partition{Tenant: tenant, Start: start}}
				parts[p.Partition] = p
			}
			if len(p.refs) == cap(p.refs) { // append would leave four times the list as garbage
				p.refs = slices.Grow(p.refs, len(p.refs))
			}
			p.refs = append(p.refs, s.Ref)
			p.spread.Add(s, start, start+width)
		}
		return nil
	})
	u.spared.known = u.table.MarkCurrent(current)
	list := slices.AppendSeq(make([]*part, 0, len(parts)), maps.Values(parts))
	slices.SortFunc(list, compareParts)
	return list, err
}

// flusher writes one epoch.
type flusher struct {
	upkeep     *upkeep
	epoch      *view.Epoch
	writer     *block.Writer
	order      index.Order
	done       []*part // whose generations have this flush appended
	samples    uint64
	chunkBytes uint64
	newSeries  uint64
	conflicts  int
	doubtful   bool // it failed, and may be stored nevertheless
}

// commit builds the tables and makes them part of the store. The caller holds
// dropMu, so that the horizon does not move meanwhile.
func (f *flusher) commit(ctx context.Context, parts []*part) error {
	u := f.upkeep
	parts = f.place(parts)
	if err := f.announce(parts); err != nil {
		return err
	}
	// Trimming comes first: a flush of thousands of windows must not hold the ordinals of all.
	u.generations.trim(view.StartOf(u.now().UnixMilli(), u.width.Milliseconds()))
	for i, p := range parts {
		if err := f.cutBefore(parts, i); err != nil {
			return err
		}
		if err := f.add(ctx, p); err != nil {
			return err
		}
	}
	f.order = index.Order{} // the sweep needs the memory
	u.noteLateWrite(f.epoch.OpenEpoch)
	return f.ingest(ctx)
}

// place returns the parts that are to be stored, each with its generation.
func (f *flusher) place(parts []*part) []*part {
	u := f.upkeep
	if u.horizon.lowered { // No flush may add to a generation that was dropped.
		u.generations.close(func(*openGeneration) bool { return true })
		u.horizon.lowered = false
	}
	horizon := u.horizon.ofEpochLocked(f.epoch.ID)
	parts = slices.DeleteFunc(parts, func(p *part) bool {
		return p.Start+u.width.Milliseconds() <= horizon // dropped while its samples were in the head
	})
	for _, p := range parts {
		p.into = u.generations.get(p.Partition)
		p.begins = len(p.into.Flushes) == 0
	}
	return parts
}

// announce writes the directory's rows of new generations, and the mark that the epoch is flushed.
func (f *flusher) announce(parts []*part) error {
	for _, p := range parts {
		if p.begins {
			if err := f.writer.Set(p.into.ID.DirectoryKey(), nil); err != nil {
				return err
			}
		}
	}
	// A table that spans more would overlap what is in the store's memory, such as
	// the marks that were deleted, and have it write that out.
	if err := f.writer.Cut(); err != nil {
		return err
	}
	mark := epochKey(keyspace.FlushedEpochs, f.epoch.ID)
	if err := f.writer.Set(mark, nil); err != nil {
		return err
	}
	return f.writer.Cut() // this table must not span other families
}

// ingest stores all tables at once, and shows them to readers.
func (f *flusher) ingest(ctx context.Context) error {
	u := f.upkeep
	if err := u.noteFlush(f.epoch.ID, f.done); err != nil {
		return err
	}
	tables, err := f.writer.Tables()
	if err != nil {
		return err
	}
	if err := u.store.Ingest(ctx, tables); err != nil {
		f.doubtful = !errors.Is(err, kv.ErrFull)
		return err
	}
	now := u.now()
	u.current.Swap(func(v *view.View) {
		for _, p := range f.done {
			published := p.into.Generation
			published.Flushes = slices.Clone(published.Flushes)
			held := v.Set(published)
			held.Gathered += p.spread.Average()
			held.Flushed = now
		}
		v.NoteFlushed(f.epoch.ID)
	})
	return nil
}

// adopt looks whether the epoch is stored by a flush that was reported as failed, and
// shows it to readers then. Stored again, it would be there twice, and what nobody knows
// of is neither dropped nor deleted: it would be back after the next start. The caller
// holds dropMu.
func (f *flusher) adopt(ctx context.Context) (stored bool, err error) {
	u := f.upkeep
	_, err = u.store.Get(epochKey(keyspace.FlushedEpochs, f.epoch.ID))
	if errors.Is(err, kv.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	listed, err := block.List(ctx, u.store, func([]byte, error) {})
	if err != nil {
		return false, err
	}
	u.current.Swap(func(v *view.View) {
		for _, g := range listed.Readable {
			last := &g.Flushes[len(g.Flushes)-1]
			if last.Epoch == f.epoch.ID && view.EndOf(g) > u.horizon.ofEpochLocked(f.epoch.ID) {
				v.Set(g)
				f.samples += last.Samples
			}
		}
		v.NoteFlushed(f.epoch.ID)
	})
	return true, nil
}

// letFlushedGo frees the memory of an epoch that is flushed and kept for queries, once
// these are done with it. The caller holds flushMu, so that the database is not closed
// meanwhile.
func (u *upkeep) letFlushedGo() {
	v, err := u.current.Acquire()
	if err != nil {
		return
	}
	defer u.current.Release(v)
	flushed := func(e *view.Epoch) bool { return e.Flushed }
	if slices.ContainsFunc(v.Epochs, flushed) {
		u.current.Swap(func(v *view.View) { v.Epochs = slices.DeleteFunc(v.Epochs, flushed) })
	}
}

// largeSamplesMin is from how many samples of a partition on the compression of a flush takes noticeable time.
const largeSamplesMin = 1 << 18

// add writes the flush of one partition, and uses its references up.
func (f *flusher) add(ctx context.Context, p *part) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	g := p.into
	if n := len(g.Flushes); n > 0 {
		invariant.Check(g.Flushes[n-1].Epoch != f.epoch.ID, "a generation lists each flush once", f.epoch.ID)
	}
	flush := block.Flush{
		ID: g.ID, Number: g.nextFlush(), Width: f.upkeep.width.Milliseconds(),
		Epoch: f.epoch.Epoch, First: g.used, Counters: f.epoch.Counters,
		Members: make([]block.Member, 0, len(p.refs)), Order: &f.order,
		New: p.refs[:0], // filtered in place
	}
	flush.Large = p.spread.Samples() >= largeSamplesMin
	for _, ref := range p.refs {
		if ordinal, ok := g.ordinal(ref); ok {
			flush.Members = append(flush.Members, block.Member{Ordinal: ordinal, Ref: ref})
		} else {
			flush.New = append(flush.New, ref)
		}
	}
	slices.SortFunc(flush.Members, func(a, b block.Member) int { return cmp.Compare(a.Ordinal, b.Ordinal) })
	f.order.Sort(f.upkeep.table, flush.New)
	g.assign(flush.New)
	for i, ref := range flush.New {
		flush.Members = append(flush.Members, block.Member{Ordinal: flush.First + uint32(i), Ref: ref})
	}
	g.Flushes = append(g.Flushes, block.Summary{}) // taken back by undo
	p.refs = nil
	f.done = append(f.done, p)
	summary, conflicts, err := f.writer.AddFlush(&flush)
	if err != nil {
		return err
	}
	g.Flushes[len(g.Flushes)-1] = summary
	f.samples += summary.Samples
	f.chunkBytes += summary.ChunkBytes
	f.newSeries += uint64(summary.NewSeries)
	f.conflicts += conflicts
	return nil
}

// undo closes the generations of a flush that failed, as their ordinals have
// been given out: the next attempt begins new ones.
func (f *flusher) undo() {
	f.upkeep.generations.close(func(g *openGeneration) bool {
		return slices.ContainsFunc(f.done, func(p *part) bool { return p.into == g })
	})
}
