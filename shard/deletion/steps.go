package deletion

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/replica"
	"github.com/varve-db/varve/tsdb"
)

const (
	// StepTime is about how long a step takes.
	StepTime = time.Minute
	// costWait is how long another shard may take for its estimate.
	costWait = 5 * time.Second
)

const warnLowerBound = "the deletion ran in steps, and the count of series is that of the step with the most"

// Cost returns, for each partition, the time of the shard that has the most of it. It leaves out other
// shards that do not respond in time.
func (d *Deleter) Cost(ctx context.Context, tenant string, wanted tsdb.Deletion) (tsdb.DeletionCost, error) {
	wanted.Tenant = d.options.Tenant(tenant)
	all, err := d.options.Cost(ctx, wanted)
	if err != nil {
		return all, err
	}
	ctx, cancel := context.WithTimeout(ctx, costWait)
	defer cancel()
	asked := replica.NewDeletion(wanted)
	asked.TenantName = tenant
	shares := onShards(ctx, d.options.Directory.Logged(), func(shard placement.Number) (s share) {
		if shard != d.options.Directory.Shard() {
			s.reply, s.err = d.ask(ctx, shard, request{Estimate: &asked})
		}
		return s
	})
	for _, s := range shares {
		all.Pinned = all.Pinned || s.Cost.Pinned
		all.Lacking = max(all.Lacking, s.Cost.Lacking)
		all.Disk = all.Disk.Tighter(s.Cost.Disk)
		all.Bytes = max(all.Bytes, s.Cost.Bytes)
		for start, takes := range s.Cost.Times {
			all.Times[start] = max(all.Times[start], takes)
		}
	}
	return all, nil
}

// Cut divides a deletion at borders of partitions into steps of up to timeMax, or of one partition. The newest
// comes first, so that the samples stay that arrive during the others.
func Cut(rest tsdb.Deletion, cost tsdb.DeletionCost, timeMax time.Duration) (steps []tsdb.Deletion) {
	var takes time.Duration
	var border int64
	for _, start := range slices.Backward(slices.Sorted(maps.Keys(cost.Times))) {
		stepFull := takes > 0 && takes+cost.Times[start] > timeMax
		borderInside := rest.Min < border && border <= rest.Max
		if stepFull && borderInside {
			step := rest
			step.Min = border
			steps = append(steps, step)
			rest.Max = border - 1
			takes = 0
		}
		takes += cost.Times[start]
		border = start
	}
	return append(steps, rest)
}

// Func carries out one deletion.
type Func func(context.Context, tsdb.Deletion) (tsdb.DeletionReport, error)

// InSteps carries out the result of Cut, and adds up the counts. It stops at the first error.
func (remove Func) InSteps(ctx context.Context, steps []tsdb.Deletion) (all tsdb.DeletionReport, _ error) {
	if len(steps) == 1 {
		return remove(ctx, steps[0])
	}
	warnings := []string{warnLowerBound}
	for i, step := range steps {
		step.Progress = tsdb.Progress{Step: i + 1, Steps: len(steps)}
		r, err := remove(ctx, step)
		if err != nil {
			done := ""
			if i > 0 {
				done = ", after deleting the range from " + time.UnixMilli(step.Max+1).UTC().Format(time.RFC3339) + " on"
			}
			return all, fmt.Errorf("stopped in step %d of %d%s, so repeat the request: %w", i+1, len(steps), done, err)
		}
		series := max(all.Series, r.Series)
		addCounts(&all, &r)
		all.Series = series
		all.State = r.State // Shards keep the order, so the last step tells what is pending.
		// Each step warns of a shard that is away. Only the first may reach into the future.
		firstOrLast := i == 0 || i == len(steps)-1
		newWarning := r.Warning != "" && !slices.Contains(warnings, r.Warning)
		if newWarning && (r.State == tsdb.DeletionDone || firstOrLast) {
			warnings = append(warnings, r.Warning)
		}
	}
	all.Warning = strings.Join(warnings, "; ")
	return all, nil
}
