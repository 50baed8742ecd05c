package tsdb

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/view"
)

// A seal has a fixed cost: a file for each family of rows, several fsyncs, and a new view.
// Where many small partitions are due, a group of them shares that cost. The rows are the
// same as those of sealPartition, and so are the steps.
const (
	groupPartitionsMin = 32
	groupPartitionsMax = 512
	groupBytesMax      = 16 << 20 // of rows in memory
	groupShare         = 4        // and at most one part in so many of the budget
	// mediumBytesMax is the weight up to which a partition joins a group. Above smallBytesMax
	// it gets a file of its own, which a deletion or a drop removes whole.
	mediumBytesMax = 4 * smallBytesMax
)

// sealSmall seals the small partitions among plans in groups, if there are many. It returns
// the plans that are left for sealPartition.
func (u *upkeep) sealSmall(ctx context.Context, plans []sealPlan) (reports []SealReport, left []sealPlan, err error) {
	if len(plans) < groupPartitionsMin {
		return nil, plans, nil
	}
	v, err := u.current.Acquire()
	if err != nil {
		return nil, nil, err
	}
	var small []sealPlan
	for _, p := range plans {
		switch inputs := p.inputsIn(v); {
		case len(inputs) == 1 && inputs[0].Flushes[0].Sealed != nil && inputs[0].Flushes[0].Samples > 0 && !p.due:
			// It is sealed already.
		case groupable(inputs):
			small = append(small, p)
		default:
			left = append(left, p)
		}
	}
	u.current.Release(v)
	for len(small) >= groupPartitionsMin {
		g := sealGroup{upkeep: u, plans: small[:min(len(small), groupPartitionsMax)], encoders: map[column.Level]*column.Encoder{}}
		if err := g.seal(ctx); err != nil {
			if ctx.Err() != nil || errors.Is(err, ErrClosed) {
				return reports, nil, err
			}
			if !errors.Is(err, errUnsettled) {
				u.metrics.seals.failures.Inc()
				return reports, left, fmt.Errorf("seal %d small partitions: %w", len(g.plans), err)
			}
			break
		}
		reports, left, small = append(reports, g.reports...), append(left, g.left...), small[len(g.plans):]
	}
	return reports, append(left, small...), nil
}

// inputsIn returns the generations that the plan merges.
func (p sealPlan) inputsIn(v *view.View) []*view.Generation {
	return slices.DeleteFunc(p.Of(v.Generations), func(g *view.Generation) bool { return !p.takes(g) })
}

func totalWeight(generations []*view.Generation) (weight uint64) {
	for _, g := range generations {
		weight += generationWeight(g.Generation)
	}
	return weight
}

// groupable reports whether the inputs are small or medium, and need a merge.
func groupable(inputs []*view.Generation) bool {
	return totalWeight(inputs) <= mediumBytesMax && (len(inputs) > 1 || len(inputs) == 1 && inputs[0].Flushes[0].Sealed == nil)
}

// sealGroup is one seal of several partitions.
type sealGroup struct {
	upkeep  *upkeep
	plans   []sealPlan // seal cuts off those beyond groupBytesMax
	left    []sealPlan // need a seal of their own
	rows    block.RowBuffer
	bytes   uint64
	results []sealResult
	reports []SealReport // one for each result

	// The partitions share these.
	merging  compact.Merge
	encoders map[column.Level]*column.Encoder
}

func (g *sealGroup) seal(ctx context.Context) error {
	u := g.upkeep
	u.sealMu.Lock()
	defer u.sealMu.Unlock()
	started := u.now()
	v, first, err := g.begin()
	if err != nil {
		return err
	}
	defer u.current.Release(v)
	pace := compact.NewPace(&u.jobs, started, g.plans[0].due)
	for i, p := range g.plans {
		if err := errors.Join(pace.Yield(ctx, u.now()), pace.GoOn(ctx)); err != nil {
			return err
		}
		if g.bytes >= uint64(u.jobs.Budget.Part(groupShare).AtMost(groupBytesMax)) {
			g.plans = g.plans[:i]
			break
		}
		if !g.merge(ctx, v, p, first+uint32(i)) {
			g.left = append(g.left, p)
		}
	}
	if len(g.results) == 0 {
		return nil
	}
	if err := g.commit(ctx); err != nil {
		for _, p := range g.plans {
			if ctx.Err() == nil {
				u.sealRests[p.Partition] = retryPause{started.Add(compact.SealRetry), err}
			}
		}
		return err
	}
	for i, r := range g.results {
		p := r.merge.Inputs[0].Held.Partition()
		delete(u.sealRests, p)
		if !r.early {
			u.lastSeal[p] = started
		}
		u.metrics.sealed(&g.reports[i])
	}
	u.log.Info("small partitions sealed", "partitions", len(g.results), "bytes_out", g.bytes, "seconds", u.now().Sub(started).Seconds())
	return nil
}

// begin is beginSeal for all partitions. It returns the first of their generation numbers.
func (g *sealGroup) begin() (v *view.View, first uint32, err error) {
	u := g.upkeep
	u.flushMu.Lock()
	defer u.flushMu.Unlock()
	if u.unsettled {
		return nil, 0, errUnsettled
	}
	u.generations.close(func(open *openGeneration) bool {
		return slices.ContainsFunc(g.plans, func(p sealPlan) bool { return p.Partition == open.partition })
	})
	first = u.generations.next
	u.generations.next += uint32(len(g.plans))
	u.letFlushedGo()
	v, err = u.current.Acquire()
	return v, first, err
}

// merge merges one partition into memory. It reports false for one that has grown, has
// expired samples or fails: sealPartition handles and reports these.
func (g *sealGroup) merge(ctx context.Context, v *view.View, p sealPlan, number uint32) bool {
	u, inputs := g.upkeep, p.inputsIn(v)
	if !groupable(inputs) || u.erasedAt(v, p) != nil {
		return false
	}
	started, width := u.now(), u.width.Milliseconds()
	id := block.ID{Tenant: p.Tenant, Resolution: block.Raw, Start: p.Start, Generation: number}
	m := &g.merging
	m.Reset(id, compact.NewPace(&u.jobs, started, p.due))
	var held compact.Merge // what switchTo needs, without the merge's buffers
	for _, in := range inputs {
		m.Inputs = append(m.Inputs, compact.Input{Reader: block.NewReader(u.store, in.Generation), Held: in})
		held.Inputs = append(held.Inputs, compact.Input{Held: in})
	}
	if g.encoders[p.level] == nil {
		g.encoders[p.level] = column.NewEncoder(p.level)
	}
	m.Writer = block.NewSealWriterWith(&g.rows, id, width, m.Plan(), g.encoders[p.level])
	m.Writer.Covers(m.Counters())
	defer m.Writer.Abandon()
	defer u.jobs.Sealing.End()
	keep := g.rows.Ingest
	large := func(kept *view.Generation) bool { return hasBorders(kept, len(v.Generations)) }
	besideLarge := p.keptFrom > 0 && slices.ContainsFunc(p.Of(v.Generations), large)
	if totalWeight(inputs) > smallBytesMax || besideLarge {
		keep = g.rows.IngestApart
	}
	sealed, err := m.Run(ctx)
	if err != nil || m.SetAside > 0 || keep(ctx, m.Tables) != nil {
		return false
	}
	for _, t := range m.Tables {
		g.bytes += t.Size()
	}
	f := &sealed.Flushes[0]
	g.results = append(g.results, sealResult{merge: &held, generation: sealed, early: p.early, fast: p.level == column.Fast})
	g.reports = append(g.reports, SealReport{
		Tenant: p.Tenant, Start: p.Start, End: p.Start + width, Inputs: len(inputs),
		Series: uint64(f.NewSeries), Samples: f.Samples, BytesIn: m.BytesIn, BytesOut: f.ChunkBytes,
		Conflicts: m.Conflicts, Took: u.now().Sub(started), Waited: m.Pace.Waited,
	})
	return true
}

// commit stores the results and switches to them. The caller's view still names the inputs,
// so their rows are removed later.
func (g *sealGroup) commit(ctx context.Context) error {
	u := g.upkeep
	err := g.rows.Commit(ctx, u.store)
	if err == nil {
		err = u.switchTo(g.results, func(*kv.Batch) {}, func(*view.View) {})
	}
	if errors.Is(err, errDropped) {
		g.results, g.reports = nil, nil
		return nil
	}
	for _, r := range g.results {
		if err != nil {
			u.rows.discard(r.generation.ID)
			continue
		}
		for _, in := range r.merge.Inputs {
			if generationWeight(in.Held.Generation) <= smallBytesMax {
				u.rows.grouped.Store(in.Held.ID, nil)
			}
		}
	}
	return err
}
