package tsdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/rollup"
	"github.com/varve-db/varve/tsdb/view"
)

// DownsampleReport says what was made of a partition.
type DownsampleReport = rollup.Report

// SetDownsampling says of which widths windows are made of partitions that are over.
// Those that are there already stay, and are kept up to date.
func (u *upkeep) SetDownsampling(widths []time.Duration) error { return u.windows.Set(widths) }

// Downsample makes the windows that are missing, at the widths of SetDownsampling, of
// the partitions that are over and sealed, or have only narrower windows. Queries do not go first.
func (u *upkeep) Downsample(ctx context.Context) ([]rollup.Report, error) {
	return u.downsample(ctx, false)
}

// DownsampleDue is Downsample in the background: queries go first, and a partition
// that failed is left alone for a while. It returns how many it has done.
func (u *upkeep) DownsampleDue(ctx context.Context) (int, error) {
	if u.store.Disk().Room() >= kv.Reserved {
		return 0, nil
	}
	ctx, attempt := health.BeginJob(ctx, "downsampling", health.Long)
	defer attempt.End()
	reports, err := u.downsample(ctx, true)
	attempt.Note(cmp.Or(err, u.restingError(u.downsampleRests)))
	return len(reports), err
}

func (u *upkeep) downsample(ctx context.Context, background bool) (reports []rollup.Report, failed error) {
	u.downsampleMu.Lock()
	defer u.downsampleMu.Unlock()
	v, err := u.current.Acquire()
	if err != nil {
		return nil, err
	}
	plans := u.windows.Plan(v, u.now())
	u.current.Release(v)
	if len(plans) == 0 {
		return nil, nil
	}
	samples := uint64(0)
	for _, plan := range plans {
		samples += plan.Samples()
	}
	u.downsampling.Begin(u.now(), len(plans), samples)
	defer u.downsampling.End()
	for _, plan := range plans {
		if ctx.Err() != nil {
			break
		}
		r, err := u.downsamplePartition(ctx, plan.Partition, background)
		u.downsampling.Leave(plan.Samples())
		failed = errors.Join(failed, err) // damage in one must not stop the others
		if len(r.Widths) > 0 {
			reports = append(reports, r)
		}
	}
	return reports, failed
}

// errInputsChanged means that the windows being made would show samples that a partition no longer has.
var errInputsChanged = errors.New("the partition has changed meanwhile")

// downsamplePartition makes the missing windows of a partition. That can take hours, so
// compactions and deletions run beside it (ADR 0177).
//
//  1. Choose the inputs under sealMu, and hold them in a view (beginDownsample).
//  2. Write the windows to tables outside the store, without a lock. Give up as soon as a job has
//     replaced an input (checkInputs). The next round then begins with what that job has left.
//  3. Let the inputs go before the wait for sealMu: its holder may wait for their disk space.
//  4. Check the inputs again, store the tables and switch to them, all under sealMu (commitWindows).
func (u *upkeep) downsamplePartition(ctx context.Context, p view.Partition, background bool) (rollup.Report, error) {
	report := rollup.Report{Tenant: p.Tenant, Start: p.Start, End: p.Start + u.width.Milliseconds()}
	plan, inputs, err := u.beginDownsample(p, background)
	if inputs == nil {
		return report, err
	}
	release := sync.OnceFunc(func() { u.current.Release(inputs) })
	defer release()
	started := u.now()
	d := rollup.Maker{
		Store: u.store, Width: u.width, Plan: plan, IDs: u.nextWindowIDs(&plan), Report: &report,
		Pace: compact.NewPace(&u.jobs, started, background), Env: &u.jobs, Progress: &u.downsampling,
	}
	d.Pace.Obsolete = func() error { return u.checkInputs(&plan) }
	d.Commit = func(ctx context.Context, made []block.Generation, tables []kv.Table) error {
		release()
		return u.commitWindows(ctx, &d, made, tables)
	}
	err = d.Run(ctx)
	release()
	if errors.Is(err, errInputsChanged) {
		u.log.Info("downsampling given up, because the partition has changed; it is repeated if needed", "generation", d.ID().String())
		return report, nil
	}
	if err != nil {
		if ctx.Err() == nil {
			u.metrics.downsamples.failures.Inc()
			u.sealMu.Lock()
			u.downsampleRests[p] = retryPause{started.Add(compact.SealRetry), err}
			u.sealMu.Unlock()
		}
		return report, fmt.Errorf("downsample %s: %w", d.ID(), err)
	}
	report.Widths = d.Widths
	report.Took, report.Waited = u.now().Sub(started), d.Pace.Waited
	u.metrics.downsampled(&report)
	f, _ := u.downsampling.Report()
	u.log.Info("partition downsampled", "generation", d.ID().String(), "widths", fmt.Sprint(d.Widths), "series", report.Series,
		"samples", report.Samples, "windows", report.Windows, "bytes_out", report.BytesOut, "partitions_left", f.Partitions-f.PartitionsDone-1, "seconds", report.Took.Seconds(), "waited_seconds", report.Waited.Seconds())
	return report, nil
}

// beginDownsample returns what a partition lacks, and a view that keeps the rows to be read.
// The view is nil if nothing is due.
func (u *upkeep) beginDownsample(p view.Partition, background bool) (plan rollup.Plan, inputs *view.View, err error) {
	u.sealMu.Lock() // a job under way may be about to replace the inputs
	defer u.sealMu.Unlock()
	now := u.now()
	if background && now.Before(u.downsampleRests[p].until) {
		return plan, nil, nil
	}
	v, err := u.current.Acquire()
	if err != nil {
		return plan, nil, err
	}
	plan, due := u.windows.PlanDay(v.Day(p, p.Start+u.width.Milliseconds()), now)
	if !due {
		u.current.Release(v)
		return plan, nil, nil
	}
	var samples []*view.Generation
	if plan.Sealed != nil {
		samples = append(samples, plan.Sealed)
	}
	return plan, u.current.WithoutEpochs(v, samples, plan.Windows), nil
}

// checkInputs returns errInputsChanged unless queries still read the plan's samples, and exactly its windows.
// Late samples may come and be compacted: the new windows name their source, so readers know what they lack.
func (u *upkeep) checkInputs(plan *rollup.Plan) error {
	samples, windows := u.current.Listed()
	isSource := func(g *view.Generation) bool { return g.ID == plan.Sealed.ID }
	sourceStays := plan.Sealed == nil || slices.ContainsFunc(plan.Of(samples), isSource)
	if !sourceStays || !slices.Equal(plan.Of(windows), plan.Windows) {
		return errInputsChanged
	}
	return nil
}

// nextWindowIDs numbers the generations of windows to come.
func (f *flushing) nextWindowIDs(plan *rollup.Plan) []block.ID {
	f.flushMu.Lock()
	defer f.flushMu.Unlock()
	var ids []block.ID
	for _, width := range plan.Widths {
		resolution, _ := block.ResolutionOf(width)
		ids = append(ids, block.ID{Tenant: plan.Tenant, Resolution: resolution, Start: plan.Start, Generation: f.generations.next})
		f.generations.next++
	}
	return ids
}

// commitWindows stores the windows that d has made, and switches to them.
func (u *upkeep) commitWindows(ctx context.Context, d *rollup.Maker, made []block.Generation, tables []kv.Table) error {
	u.sealMu.Lock() // no deletion may be under way, and RewriteRows must not meet rows that nothing lists
	defer u.sealMu.Unlock()
	if err := d.Pace.GoOn(ctx); err != nil {
		return err
	}
	err := u.store.Ingest(ctx, tables)
	if err == nil {
		err = u.switchToWindows(&d.Plan, made, d.Old)
	}
	if err != nil {
		u.discardAll(made)
		return err
	}
	delete(u.downsampleRests, d.Partition)
	return nil
}

// switchToWindows makes the windows that are in the store readable, in one synced batch, and
// those in whose place they are unreadable.
func (u *upkeep) switchToWindows(plan *rollup.Plan, made []block.Generation, olds []*view.Generation) error {
	u.dropMu.Lock() // retention takes no sealMu
	defer u.dropMu.Unlock()
	if err := u.checkInputs(plan); err != nil {
		return err
	}
	var batch kv.Batch
	replaced := map[block.ID]bool{}
	for i, g := range made {
		g.AddSummary(&batch)
		if old := olds[i]; old != nil {
			old.DeleteSummaries(&batch)
			replaced[old.ID] = true
		}
	}
	if err := u.store.Apply(&batch, kv.Sync); err != nil {
		return err
	}
	for _, old := range olds {
		if old != nil {
			old.Dropped.Store(true)
		}
	}
	u.current.Swap(func(v *view.View) {
		v.Derived = slices.DeleteFunc(v.Derived, func(g *view.Generation) bool { return replaced[g.ID] })
		for _, g := range made {
			v.Set(g)
		}
	})
	return nil
}
