package tsdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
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

// downsamplePartition makes the missing windows of a partition. It holds sealMu, so
// that nothing takes the samples meanwhile but a drop.
func (u *upkeep) downsamplePartition(ctx context.Context, p view.Partition, background bool) (rollup.Report, error) {
	u.sealMu.Lock()
	defer u.sealMu.Unlock()
	started := u.now()
	report := rollup.Report{Tenant: p.Tenant, Start: p.Start, End: p.Start + u.width.Milliseconds()}
	if background && started.Before(u.downsampleRests[p].until) {
		return report, nil
	}
	v, err := u.current.Acquire()
	if err != nil {
		return report, err
	}
	day := v.Day(p, report.End)
	defer u.current.Release(u.current.WithoutEpochs(v, day.Raw, day.Windows))
	plan, due := u.windows.PlanDay(day, started)
	if !due {
		return report, nil
	}
	d := rollup.Maker{
		Store: u.store, Width: u.width, Plan: plan, IDs: u.nextWindowIDs(&plan), Report: &report,
		Pace: compact.NewPace(&u.jobs, started, background), Env: &u.jobs, Progress: &u.downsampling,
	}
	d.Commit = func(ctx context.Context, made []block.Generation, tables []kv.Table) error {
		err := u.store.Ingest(ctx, tables)
		if err == nil {
			err = u.commitWindows(day, made, d.Old)
		}
		if err != nil {
			for _, g := range made {
				u.rows.discard(g.ID)
			}
		}
		return err
	}
	err = d.Run(ctx)
	if errors.Is(err, errDropped) {
		return report, nil
	}
	if err != nil {
		if ctx.Err() == nil {
			u.metrics.downsamples.failures.Inc()
			u.downsampleRests[p] = retryPause{started.Add(compact.SealRetry), err}
		}
		return report, fmt.Errorf("downsample %s: %w", d.ID(), err)
	}
	delete(u.downsampleRests, p)
	report.Widths = d.Widths
	report.Took, report.Waited = u.now().Sub(started), d.Pace.Waited
	u.metrics.downsampled(&report)
	f, _ := u.downsampling.Report()
	u.log.Info("partition downsampled", "generation", d.ID().String(), "widths", fmt.Sprint(d.Widths), "series", report.Series,
		"samples", report.Samples, "windows", report.Windows, "bytes_out", report.BytesOut, "partitions_left", f.Partitions-f.PartitionsDone-1, "seconds", report.Took.Seconds(), "waited_seconds", report.Waited.Seconds())
	return report, nil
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

// commitWindows makes the windows that are in the store readable, in one synced batch, and
// those in whose place they are unreadable.
func (u *upkeep) commitWindows(day *view.Day, made []block.Generation, olds []*view.Generation) error {
	u.dropMu.Lock()
	defer u.dropMu.Unlock()
	if view.AnyDropped(day.Raw) || view.AnyDropped(day.Windows) {
		return errDropped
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
