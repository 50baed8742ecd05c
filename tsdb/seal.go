package tsdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/view"
)

// SealReport says what a seal did with a partition.
type SealReport struct {
	Tenant     series.TenantID
	Start, End int64 // of the partition, milliseconds
	Inputs     int   // generations that were merged
	Series     uint64
	Samples    uint64
	BytesIn    uint64 // of chunks read
	BytesOut   uint64 // of chunks and timestamps written
	Conflicts  int
	SetAside   int // series that name a label twice, which are not in the result
	Took       time.Duration
	Waited     time.Duration // of Took, for queries
}

// Seal flushes what is in memory, and merges the generations of every partition
// into one sealed generation. It does not yield to queries, nor does one under way
// that it has to wait for.
func (u *upkeep) Seal(ctx context.Context) ([]SealReport, error) {
	u.jobs.Wanted.Add(1)
	defer u.jobs.Wanted.Add(-1)
	if err := u.Flush(ctx); err != nil {
		return nil, err
	}
	v, err := u.current.Acquire()
	if err != nil {
		return nil, err
	}
	var plans []sealPlan
	for _, g := range v.Generations {
		plans = append(plans, sealPlan{Partition: g.Partition(), all: true, level: column.Balanced})
	}
	u.current.Release(v)
	reports, plans, failed := u.sealSmall(ctx, slices.Compact(plans))
	for _, p := range plans {
		r, err := u.sealPartition(ctx, p)
		failed = errors.Join(failed, err)
		if ctx.Err() != nil {
			break
		}
		if r.Inputs > 0 {
			reports = append(reports, r)
		}
	}
	return reports, failed
}

// sealLook is how often RunSeals looks whether something is due.
const sealLook = 5 * time.Second

// RunSeals seals partitions as they become due, until ctx ends.
func (u *upkeep) RunSeals(ctx context.Context) error {
	for range sleep.Ticks(ctx, sealLook) {
		ctx, attempt := health.BeginJob(ctx, "seals", health.Long)
		err := u.SealDue(ctx)
		attempt.Note(cmp.Or(err, u.restingError(u.sealRests)))
		attempt.End()
		if err != nil && ctx.Err() == nil {
			u.log.Error("seal failed", "error", err)
		}
	}
	return nil
}

// SealDue seals the partitions that are due at the present time of the clock. One
// that fails, as for damaged rows, stays as it is, and readable, and is left alone
// for a while; the others do not wait for it.
func (u *upkeep) SealDue(ctx context.Context) error {
	if u.store.Disk().Room() >= kv.Reserved {
		return nil // a seal needs room for what it writes until its inputs go
	}
	plans, err := u.planSeals()
	if err != nil {
		return err
	}
	_, plans, failed := u.sealSmall(ctx, plans)
	for _, p := range plans {
		if ctx.Err() != nil {
			break
		}
		_, err := u.sealPartition(ctx, p)
		if err != nil && !errors.Is(err, errUnsettled) {
			failed = errors.Join(failed, err) // damage in one must not stop the others
		}
	}
	if u.epochs.options.Shared != nil && ctx.Err() == nil {
		failed = errors.Join(failed, u.digestLateDays(ctx))
	}
	return failed
}

// sealPartition merges the partition's generations, all or those that are not
// sealed yet, into one. At any moment either the inputs or the result can be
// read: the switch is one synced batch.
//
// The path of a seal, and what each step relies on. One seal runs at a time (sealMu).
//
//  1. Close the partition's open generation and take a view (beginSeal). Later flushes
//     write to a new generation, so that the inputs stay as they are, and their rows stay
//     while the view names them.
//  2. Choose the inputs. A sealed generation that is alone needs no seal.
//  3. Merge them, series by series in the order that the writer expects (compact.Merge).
//     What has expired is left out.
//  4. Store the result (commitSeal). Nobody reads it yet: the directory of generations
//     does not list it, and the next start removes rows that are not listed.
//  5. Switch in one synced batch: the result enters the directory, the inputs leave it
//     (switchTo). Retention waits meanwhile (dropMu). If it has dropped the inputs before,
//     the result is discarded: it would bring their samples back.
//  6. Show the result to new readers. The rows of the inputs go when the last reader of an
//     older view has left.
func (u *upkeep) sealPartition(ctx context.Context, plan sealPlan) (SealReport, error) {
	u.sealMu.Lock()
	defer u.sealMu.Unlock()
	p := plan.Partition
	report := SealReport{Tenant: p.Tenant, Start: p.Start, End: p.Start + u.width.Milliseconds()}
	started := u.now()
	v, id, err := u.beginSeal(p)
	if err != nil {
		return report, err
	}
	erased := u.erasedAt(v, plan)
	v = u.current.WithoutEpochs(v, plan.inputsIn(v), nil)
	defer u.current.Release(v)
	s := compact.Merge{ID: id, Pace: compact.NewPace(&u.jobs, started, plan.due), Cores: u.epochs.options.Memory.SealCores}
	if erased != nil {
		s.Taker = erased
	}
	rows, release := u.sealReader(v.Generations)
	defer release()
	for _, g := range v.Generations {
		s.Inputs = append(s.Inputs, compact.Input{Reader: block.NewReader(rows, g.Generation), Held: g})
	}
	if len(s.Inputs) == 0 || !plan.again && len(s.Inputs) == 1 && s.Inputs[0].Sealed() && s.Inputs[0].Held.Flushes[0].Samples > 0 {
		u.lastSeal[p] = started
		return report, nil
	}
	s.Writer = block.NewSealWriter(u.store, id, u.width.Milliseconds(), s.Plan(), plan.level)
	s.Writer.Covers(s.Counters())
	defer s.Writer.Abandon()
	defer u.jobs.Sealing.End()
	sealed, err := s.Run(ctx)
	if err == nil {
		result := sealResult{merge: &s, generation: sealed, erased: erased, early: plan.early, fast: plan.level == column.Fast}
		err = u.commitSeal(ctx, result)
	}
	if errors.Is(err, errDropped) {
		return report, nil
	}
	if err != nil {
		if ctx.Err() == nil {
			u.metrics.seals.failures.Inc()
			u.sealRests[p] = retryPause{started.Add(compact.SealRetry), err}
		}
		return report, fmt.Errorf("seal %s: %w", id, err)
	}
	if erased != nil {
		u.metadata.Forget()
	}
	delete(u.sealRests, p)
	if !plan.early {
		u.lastSeal[p] = started
	}
	report.Inputs = len(s.Inputs)
	report.Series, report.Samples = uint64(sealed.Flushes[0].NewSeries), sealed.Flushes[0].Samples
	report.BytesIn, report.Conflicts, report.SetAside = s.BytesIn, s.Conflicts, s.SetAside
	report.BytesOut = sealed.Flushes[0].ChunkBytes
	report.Took, report.Waited = u.now().Sub(started), s.Pace.Waited
	u.metrics.sealed(&report)
	if report.SetAside > 0 {
		u.log.Warn("series that name a label twice were left out", "generation", id.String(), "series", report.SetAside)
	}
	u.log.Info("partition sealed", "generation", id.String(), "level", plan.level.String(), "inputs", report.Inputs, "series", report.Series,
		"samples", report.Samples, "bytes_in", report.BytesIn, "bytes_out", report.BytesOut, "seconds", report.Took.Seconds(), "waited_seconds", report.Waited.Seconds())
	return report, nil
}

// beginSeal closes the partition's open generation, so that nothing is added to
// the inputs any more, and numbers the new one. A flushed epoch that is kept for queries
// goes: the seal reads the same samples into the store's cache.
func (u *upkeep) beginSeal(p view.Partition) (*view.View, block.ID, error) {
	u.flushMu.Lock()
	defer u.flushMu.Unlock()
	if u.unsettled {
		return nil, block.ID{}, errUnsettled
	}
	u.generations.close(func(g *openGeneration) bool { return g.partition == p })
	id := block.ID{Tenant: p.Tenant, Resolution: block.Raw, Start: p.Start, Generation: u.generations.next}
	u.generations.next++
	u.letFlushedGo()
	v, err := u.current.Acquire()
	return v, id, err
}

// commitSeal switches from the inputs to the sealed generation.
func (u *upkeep) commitSeal(ctx context.Context, r sealResult) error {
	err := u.store.Ingest(ctx, r.merge.Tables)
	if err == nil {
		err = u.switchTo([]sealResult{r}, func(*kv.Batch) {}, func(*view.View) {})
	}
	if err != nil && !errors.Is(err, errDropped) {
		u.rows.discard(r.generation.ID)
	}
	return err
}

// sealResult is a generation that is in the store and to take the place of a
// merge's inputs.
type sealResult struct {
	merge      *compact.Merge
	generation block.Generation
	erased     *erased // what was taken out for its age; nil: nothing was
	early      bool
	fast       bool
}

// empty reports whether nothing is left: then the inputs only go.
func (r *sealResult) empty() bool {
	f := &r.generation.Flushes[0]
	return f.Samples == 0 && f.Exemplars == 0
}

// dropped reports whether the result is void: retention has dropped inputs meanwhile, or keeps
// what it lacks. The caller holds dropMu.
func (r *sealResult) dropped() bool {
	if r.erased != nil && r.erased.revoked(r.generation) {
		return true
	}
	return slices.ContainsFunc(r.merge.Inputs, func(in compact.Input) bool { return in.Held.Dropped.Load() })
}

// switchTo switches from the inputs of all results to the results, in one synced
// batch, to which more may add, and at once for readers, to whom show may show more. It
// returns errDropped if retention has dropped the inputs of a seal.
func (u *upkeep) switchTo(results []sealResult, more func(*kv.Batch), show func(*view.View)) error {
	u.dropMu.Lock()
	defer u.dropMu.Unlock()
	var batch kv.Batch
	kept := results[:0:0]
	for _, r := range results {
		if r.dropped() {
			u.rows.discard(r.generation.ID)
			continue
		}
		kept = append(kept, r)
		if !r.empty() {
			r.generation.AddSummary(&batch)
		}
		for _, in := range r.merge.Inputs {
			in.Held.DeleteSummaries(&batch)
		}
	}
	if len(kept) == 0 && len(results) > 0 && !results[0].merge.Strict { // a deletion has more to switch
		return errDropped
	}
	v, err := u.current.Acquire()
	if err != nil {
		return err
	}
	defer u.current.Release(v)
	var outlast []block.Generation
	for _, r := range kept {
		outlast = append(outlast, r.outlasting(v, &batch)...)
	}
	more(&batch)
	if err := u.store.Apply(&batch, kv.Sync); err != nil {
		return err
	}
	gone, written := map[block.ID]bool{}, map[uint64]bool{}
	for _, r := range kept {
		for _, in := range r.merge.Inputs {
			in.Held.Dropped.Store(true)
			gone[in.Held.ID] = true
			for _, f := range in.Held.Flushes {
				written[f.Epoch] = true
			}
		}
	}
	u.current.Swap(func(v *view.View) {
		// A flushed epoch that is kept for reading would be read twice now.
		v.Epochs = slices.DeleteFunc(v.Epochs, func(e *view.Epoch) bool { return e.Flushed && written[e.ID] })
		v.Generations = slices.DeleteFunc(v.Generations, func(g *view.Generation) bool { return gone[g.ID] })
		for _, r := range kept {
			if !r.empty() {
				made := v.Set(r.generation)
				made.Early, made.Fast = r.early, r.fast
			}
		}
		for _, g := range outlast {
			v.Set(g)
		}
		show(v)
	})
	return nil
}

// outlasting sees to it that windows stay of the samples that a seal took out for
// their age, and returns the generations that change for it.
func (r *sealResult) outlasting(v *view.View, batch *kv.Batch) []block.Generation {
	if r.erased == nil {
		return nil
	}
	var inputs []*view.Generation
	for _, in := range r.merge.Inputs {
		inputs = append(inputs, in.Held)
	}
	result := &r.generation.ID
	if r.empty() {
		result = nil
	}
	p := view.Partition{Tenant: r.generation.ID.Tenant, Start: r.generation.ID.Start}
	// Others expire with their samples, and are made again of what is left, if anything is.
	outlast := slices.DeleteFunc(p.Of(v.Derived), func(g *view.Generation) bool { return !r.empty() && !r.erased.outlasts(g) })
	return view.KeepWindows(batch, outlast, inputs, result)
}

var (
	// errDropped means that retention dropped a partition while it was being sealed.
	errDropped = errors.New("the partition was dropped meanwhile")
	// errUnsettled means that a flush failed, and may be stored nevertheless. Its
	// epoch counts as flushed then, so nothing may take those rows away until it
	// has been flushed again.
	errUnsettled = errors.New("a flush has to be tried again first")
)
