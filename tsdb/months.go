package tsdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/rollup"
	"github.com/varve-db/varve/tsdb/view"
)

const (
	monthLook = 10 * time.Second
	// monthRetry is the pause after a full disk, or a finding of short-lived series.
	monthRetry = 24 * time.Hour
	// monthRestFactor keeps a month whose days change all the time to 2 % of a core.
	monthRestFactor    = 50
	smallMonthBytesMax = 32 * smallBytesMax
)

// Months keeps merged copies of sparse days, so that a query over a year opens each series
// a dozen times. One goroutine uses it.
//
// The days stay as they are, and a month can be removed at any time:
//
//  1. A month's rows and its manifest, which names its sources, enter the store in one ingest.
//  2. Sources are immutable. The swap that drops one drops the month too (view.Current.Swap).
//  3. A start removes each month that lacks a source (loadMonths). No source's number is
//     used again before that, since the month's own number is higher.
type Months struct {
	upkeep *upkeep
	wanted func() bool
	rests  map[block.ID]retryPause // months that are not written before a time
	paused time.Time               // the same for all
}

// NewMonths returns the job for a database. It removes all months while wanted returns false.
func NewMonths(db *DB, wanted func() bool) *Months {
	return &Months{upkeep: &db.upkeep, wanted: wanted, rests: map[block.ID]retryPause{}}
}

// Run calls Step from time to time, until ctx ends.
func (m *Months) Run(ctx context.Context) error {
	for range sleep.Ticks(ctx, monthLook) {
		if _, err := m.Step(ctx); err != nil && ctx.Err() == nil {
			m.upkeep.log.Warn("month not written, queries read its days", "error", err)
		}
	}
	return nil
}

// Step removes damaged and unwanted months, writes those that are due, and returns how many
// it wrote.
func (m *Months) Step(ctx context.Context) (written int, failed error) {
	ctx, attempt := health.BeginJob(ctx, "monthly copies", health.Long)
	defer attempt.End()
	var resting error
	defer func() { attempt.Note(cmp.Or(failed, resting)) }()
	u, allowed := m.upkeep, m.allowed()
	err := u.dropMonths(func(id block.ID) bool { return !allowed || u.damages.Affects(id) })
	if err != nil || !allowed {
		return 0, err
	}
	v, err := u.current.Acquire()
	if err != nil {
		return 0, err
	}
	plans := compact.PlanMonths(v, u.now(), func(id block.ID) int64 {
		return u.lifetimes.ExpiryAt(id.Tenant, id.Resolution, u.lifetimes.Now()).First
	})
	u.current.Release(v)
	maps.DeleteFunc(m.rests, func(_ block.ID, r retryPause) bool { return !u.now().Before(r.until) })
	for _, plan := range plans {
		if r, rests := m.rests[plan.ID]; rests || ctx.Err() != nil {
			resting = cmp.Or(resting, r.cause)
			continue
		}
		// An import may have left just the space that live writes need.
		if spare, reserve := aboveReserve(u.store.Disk()); int64(totalWeight(plan.Sources)) > spare-reserve {
			continue
		}
		took, err := u.writeMonth(ctx, plan)
		rest := monthRetry
		var cause error
		switch {
		case err == nil:
			written++
			rest = monthRestFactor * took
		case errors.Is(err, errDropped):
			rest = 0
		case !errors.Is(err, errShortLived):
			rest = compact.SealRetry
			cause = fmt.Errorf("write %s: %w", plan.ID, err)
			failed = errors.Join(failed, cause)
		}
		m.rests[plan.ID] = retryPause{u.now().Add(rest), cause}
		if !m.allowed() { // the month may have reached the disk reserve, and writes wait for the space
			return written, errors.Join(failed, u.dropMonths(func(block.ID) bool { return true }))
		}
	}
	return written, failed
}

// allowed reports whether months may take disk space.
func (m *Months) allowed() bool {
	u := m.upkeep
	if u.store.Disk().Room() >= kv.Reserved {
		m.paused = u.now().Add(monthRetry)
	}
	return m.wanted() && !u.now().Before(m.paused)
}

// errShortLived means that a month would not make queries faster.
var errShortLived = errors.New("most series last less than a partition")

// writeMonth writes a month in place of its earlier version. It holds sealMu, so only a
// drop can take a source meanwhile.
func (u *upkeep) writeMonth(ctx context.Context, plan compact.MonthPlan) (took time.Duration, err error) {
	u.sealMu.Lock()
	defer u.sealMu.Unlock()
	started := u.now()
	v, err := u.current.Acquire() // keeps the rows of the sources
	if err != nil {
		return 0, err
	}
	if view.AnyDropped(plan.Sources) { // then v may not hold them
		u.current.Release(v)
		return 0, errDropped
	}
	earlier := v.Months
	defer u.current.Release(u.current.WithoutEpochs(v, plan.Sources, nil))
	if persist, err := plan.SeriesPersist(u.store); err != nil {
		return 0, err
	} else if !persist {
		return 0, errShortLived
	}
	id := plan.ID
	u.flushMu.Lock()
	id.Generation = u.generations.next
	u.generations.next++
	u.flushMu.Unlock()
	merge := u.mergeSampleMonth
	if id.Resolution != block.Raw {
		merge = u.mergeWindowMonth
	}
	g, err := merge(ctx, id, plan.Sources)
	if err == nil {
		err = u.showMonth(earlier, g, plan)
	}
	if err != nil {
		u.rows.discard(id)
		return 0, err
	}
	took = u.now().Sub(started)
	u.log.Info("month written", "generation", id.String(), "inputs", len(plan.Sources), "series", g.Flushes[0].NewSeries,
		"bytes_out", g.Flushes[0].ChunkBytes, "seconds", took.Seconds())
	return took, nil
}

func (u *upkeep) mergeSampleMonth(ctx context.Context, id block.ID, sources []*view.Generation) (block.Generation, error) {
	s := compact.Merge{ID: id, Pace: compact.NewPace(&u.jobs, u.now(), true), Strict: true}
	for _, g := range sources {
		s.Inputs = append(s.Inputs, compact.Input{Reader: block.NewReader(u.store, g.Generation), Held: g})
	}
	to := u.monthIngester(sources)
	s.Writer = block.NewSealWriter(to, id, compact.MonthWidth, s.Plan(), column.Balanced)
	defer s.Writer.Abandon()
	defer u.jobs.Sealing.End()
	g, err := s.Run(ctx)
	if err != nil {
		return g, err
	}
	return g, u.ingestMonth(ctx, to, g, sources, s.Tables)
}

func (u *upkeep) mergeWindowMonth(ctx context.Context, id block.ID, sources []*view.Generation) (block.Generation, error) {
	to := u.monthIngester(sources)
	w := block.NewWindowWriter(to, id, compact.MonthWidth, block.Derived{})
	defer w.Abandon()
	if err := rollup.MergeWindows(ctx, &u.jobs, sources, w); err != nil {
		return block.Generation{}, err
	}
	g, tables, err := w.Finish()
	if err != nil {
		return g, err
	}
	return g, u.ingestMonth(ctx, to, g, sources, tables)
}

// monthIngester returns where a month is written. A small one takes one file, not one for each
// family of rows: many tenants would otherwise bring tens of thousands.
func (u *upkeep) monthIngester(sources []*view.Generation) kv.Ingester {
	const share = 16 // rows with long labels take several times their weight
	if totalWeight(sources) <= uint64(u.jobs.Budget.Part(share).AtMost(smallMonthBytesMax)) {
		return new(block.RowBuffer)
	}
	return u.store
}

// ingestMonth stores a month's tables together with its manifest.
func (u *upkeep) ingestMonth(ctx context.Context, to kv.Ingester, g block.Generation, sources []*view.Generation, tables []kv.Table) error {
	g.Flushes[0].Sealed.Digests, g.Flushes[0].Sealed.Metrics = nil, nil // the days have them
	m := block.Month{Generation: g}
	for _, source := range sources {
		m.Sources = append(m.Sources, source.ID.Generation)
	}
	w := block.NewWriter(to)
	defer w.Abandon()
	manifest, err := m.ManifestTables(w)
	if err != nil {
		return err
	}
	return u.ingestFrom(ctx, to, slices.Concat(manifest, tables))
}

// ingestFrom stores the tables of to, which is the store or a buffer.
func (u *upkeep) ingestFrom(ctx context.Context, to kv.Ingester, tables []kv.Table) error {
	err := to.Ingest(ctx, tables)
	if rows, buffered := to.(*block.RowBuffer); buffered && err == nil {
		return rows.Commit(ctx, u.store)
	}
	return err
}

// showMonth gives new readers a month, in place of its version among earlier.
func (u *upkeep) showMonth(earlier []view.Month, g block.Generation, plan compact.MonthPlan) error {
	u.dropMu.Lock()
	defer u.dropMu.Unlock()
	if view.AnyDropped(plan.Sources) {
		return errDropped
	}
	for _, old := range earlier {
		if compact.MonthID(old.ID) == plan.ID {
			old.Dropped.Store(true)
		}
	}
	u.current.Swap(func(v *view.View) { v.AddMonth(g, plan.Sources) })
	return nil
}

// dropMonths drops months. Their rows go when the last reader has left.
func (u *upkeep) dropMonths(goes func(block.ID) bool) error {
	u.dropMu.Lock()
	defer u.dropMu.Unlock()
	v, err := u.current.Acquire()
	if err != nil {
		return err
	}
	defer u.current.Release(v)
	for _, m := range v.Months {
		if goes(m.ID) {
			m.Dropped.Store(true)
		}
	}
	if slices.ContainsFunc(v.Months, view.Month.Outdated) {
		u.current.Swap(func(*view.View) {})
	}
	return nil
}

// loadMonths shows the months among unlisted generations that have all their sources, and
// removes the others. ids are in key order.
func (u *upkeep) loadMonths(ctx context.Context, ids []block.ID) error {
	if !slices.ContainsFunc(ids, block.ID.IsMonth) {
		return nil
	}
	v, err := u.current.Acquire()
	if err != nil {
		return err
	}
	defer u.current.Release(v)
	byNumber := map[uint32]*view.Generation{}
	for _, g := range v.All() {
		byNumber[g.ID.Generation] = g
	}
	var loaded view.View
	var last block.ID
	for _, id := range slices.Backward(ids) { // the newest version of a month comes first
		if !id.IsMonth() {
			continue
		}
		m, err := block.ReadMonth(u.store, id)
		var sources []*view.Generation
		for _, number := range m.Sources {
			if g := byNumber[number]; g != nil && compact.MonthID(g.ID) == compact.MonthID(id) {
				sources = append(sources, g)
			}
		}
		if err == nil && len(sources) == len(m.Sources) && compact.MonthID(id) != last {
			loaded.AddMonth(m.Generation, sources)
			last = compact.MonthID(id)
			continue
		}
		lower, upper := id.Span()
		if err := u.store.Excise(ctx, lower, upper); err != nil {
			return fmt.Errorf("remove outdated %s: %w", id, err)
		}
	}
	u.current.Swap(func(v *view.View) { v.Months = loaded.Months })
	return nil
}

// removeMonths removes all months from a store that is not open. A repair may have left out
// rows of theirs, which no reader would notice.
func removeMonths(ctx context.Context, store Store) error {
	ids, err := block.Rows{Reader: store, Damaged: func([]byte, error) {}}.IDs(ctx)
	for _, id := range ids {
		if id.IsMonth() {
			lower, upper := id.Span()
			err = errors.Join(err, store.Excise(ctx, lower, upper))
		}
	}
	return err
}
