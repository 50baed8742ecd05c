package spread

import (
	"context"
	"encoding/json"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/merge"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/series"
)

// Querier reads some slots of several views as one. It implements exec.Querier and exec.Windowed. It
// is no exec.Counter: a census would count a series twice that two shards have.
type Querier struct {
	views      *Views
	slots      *placement.Set // nil: all
	needed     *placement.Set // whose shards it may ask; nil: all. See prune.go.
	mint, maxt int64
	exact      bool // see Storage.ExactColumns

	extentOfAll func() (extent, error)

	mu  sync.Mutex
	own []ownShare // of this node's view; nil until it is read
}

type ownShare struct {
	share
	windowed
}

func (v *Views) querier(slots *placement.Set, t times) *Querier {
	q := &Querier{views: v, slots: slots, needed: v.selected(slots), mint: t.Min, maxt: t.Max}
	q.extentOfAll = sync.OnceValues(func() (extent, error) { return q.extent(nil) })
	return q
}

// ownShares returns the queriers of this node's view. They are closed with the views.
func (q *Querier) ownShares(h *handle) ([]ownShare, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.own != nil {
		return q.own, nil
	}
	open := h.local.storage.Columns
	if q.exact {
		open = h.local.storage.ExactColumns
	}
	var own []ownShare
	for _, s := range h.local.shares(q.slots, times{q.mint, q.maxt}) {
		from, err := open(q.mint, s.maxt)
		if err != nil {
			return nil, err
		}
		q.views.mu.Lock()
		q.views.queriers = append(q.views.queriers, ownQuerier{from, h})
		q.views.mu.Unlock()
		own = append(own, ownShare{s, from.(windowed)})
	}
	q.own = own
	return own, nil
}

func (q *Querier) question(kind string, selectors ...[]*labels.Matcher) question {
	return question{Kind: kind, Slots: q.slots, Times: times{q.mint, q.maxt}, Exact: q.exact}.selecting(selectors)
}

// extent asks the views that are there. Selections decide whether the answer may lack the others.
func (q *Querier) extent(ms []*labels.Matcher) (extent, error) {
	v, t := q.views, times{q.mint, q.maxt}
	handles, err := v.need(t, q.needed, true)
	if err != nil {
		return extent{}, err
	}
	handles = slices.DeleteFunc(handles, func(h *handle) bool { return h.err != nil || !v.has(h.Shard, t.Min, q.needed) })
	found, err := each(v.ctx, handles, func(ctx context.Context, h *handle) (list []extent, _ error) {
		if len(ms) == 0 && h.asked.Times != nil && *h.asked.Times == t {
			return []extent{h.opened.Extent}, nil
		}
		if h.local == nil {
			e, err := askJSON[extent](ctx, v, h, q.question(askExtent, ms))
			return []extent{e}, err
		}
		own, err := q.ownShares(h)
		for _, s := range own {
			list = append(list, extent{s.CoverageOf(ctx, ms), s.Earliest()})
		}
		return list, err
	})
	if err != nil {
		v.fail(err) // Coverage returns no error.
		return extent{}, err
	}
	all := extent{Earliest: math.MinInt64}
	var lists [][]plan.Coverage
	for _, e := range slices.Concat(found...) {
		all.Earliest = max(all.Earliest, e.Earliest)
		lists = append(lists, e.Coverage)
	}
	all.Coverage = merge.Coverage(lists)
	return all, nil
}

// Coverage implements exec.Windowed. An error ends the attempt.
func (q *Querier) Coverage() []plan.Coverage {
	e, _ := q.extentOfAll()
	return e.Coverage
}

// CoverageOf is Coverage for the series that satisfy ms. It ends with the views.
func (q *Querier) CoverageOf(_ context.Context, ms []*labels.Matcher) []plan.Coverage {
	if all := q.Coverage(); len(ms) == 0 || !slices.ContainsFunc(all, func(c plan.Coverage) bool { return !c.Raw }) {
		return slices.Clone(all)
	}
	e, _ := q.extent(ms)
	return e.Coverage
}

// Earliest returns the time from which on no shard's samples have expired.
func (q *Querier) Earliest() int64 {
	e, _ := q.extentOfAll()
	return e.Earliest
}

// Mark returns the query's mark in Source.Changes. Ok is false if the query may not use the cache.
func (q *Querier) Mark() (mark uint64, ok bool) {
	v := q.views
	handles := v.all()
	if v.fixed || slices.ContainsFunc(handles, func(h *handle) bool { return h.err != nil }) {
		return 0, false
	}
	if _, err := v.present(times{q.mint, q.maxt}, q.needed); err != nil { // It warns, be all steps in the cache.
		return 0, false
	}
	return v.changes.report(handles, v.began), true
}

// Select implements exec.Querier.
func (q *Querier) Select(ctx context.Context, mint, maxt int64, ms []*labels.Matcher) (exec.Selection, error) {
	asked := q.question(askSamples, ms)
	asked.Within = times{mint, maxt}
	charge := &seriesCharge{budget: series.BudgetFrom(ctx)}
	parts, err := gather(ctx, q, asked, charge, selector[exec.Selection]{
		own: func(ctx context.Context, from windowed) (exec.Selection, error) {
			return from.Select(ctx, mint, maxt, ms)
		},
		remote: func(r *remote) exec.Selection { return remoteSamples{r} },
	})
	if err != nil {
		return nil, err
	}
	s := merge.Samples(parts)
	return s, charge.reach(s.Len())
}

// SelectWindows implements exec.Windowed. A shard makes the windows that it lacks of its samples.
func (q *Querier) SelectWindows(ctx context.Context, read exec.WindowRead, ms []*labels.Matcher) (exec.WindowSelection, error) {
	asked := q.question(askWindows, ms)
	asked.Within = times{read.Mint - read.Width, read.Maxt}
	asked.Windows = &read
	charge := &seriesCharge{budget: series.BudgetFrom(ctx)}
	parts, err := gather(ctx, q, asked, charge, selector[exec.WindowSelection]{
		own: func(ctx context.Context, from windowed) (exec.WindowSelection, error) {
			return from.SelectWindows(ctx, read, ms)
		},
		remote: func(r *remote) exec.WindowSelection { return remoteWindows{r} },
	})
	if err != nil {
		return nil, err
	}
	s := merge.Windows(parts, read, merge.Fallback{
		Coverage: func() ([]plan.Coverage, error) { return q.CoverageOf(ctx, ms), context.Cause(q.views.ctx) },
		Samples:  func(mint, maxt int64) (exec.Selection, error) { return q.Select(charge.part(ctx), mint, maxt, ms) },
		Warn:     q.views.warn,
		Moves:    slices.ContainsFunc(q.views.Map.Holds, func(h placement.Hold) bool { return h.Moves() }),
	})
	return s, charge.reach(s.Len())
}

// selector makes the selections of one kind: in a share of this node's view, and of another view's answer.
type selector[S merge.List] struct {
	own    func(context.Context, windowed) (S, error)
	remote func(*remote) S
}

// gather selects in all views at once.
func gather[S merge.List](ctx context.Context, q *Querier, asked question, charge *seriesCharge, by selector[S]) ([]merge.Part[S], error) {
	needed, err := q.neededBy(asked)
	if err != nil {
		return nil, err
	}
	handles, err := q.views.present(times{max(asked.Within.Min, q.mint), q.maxt}, needed)
	if err != nil {
		return nil, err
	}
	if limited, ok := charge.budget.(interface{ SeriesMax() int64 }); ok {
		asked.Limit = int(limited.SeriesMax())
	}
	found, err := each(ctx, handles, func(ctx context.Context, h *handle) (parts []merge.Part[S], _ error) {
		if h.local == nil {
			r, err := selectRemote(charge.part(ctx), q.views, h, asked)
			return []merge.Part[S]{{Selection: by.remote(r)}}, err
		}
		own, err := q.ownShares(h)
		for _, s := range own {
			selection, err := by.own(charge.part(ctx), s.windowed)
			if err != nil {
				return nil, err
			}
			parts = append(parts, merge.Part[S]{Selection: selection, Keep: h.local.keep(s.share)})
		}
		return parts, err
	})
	return slices.Concat(found...), err
}

// Warnings implements exec.Querier.
func (q *Querier) Warnings() annotations.Annotations { return q.views.Warnings() }

// Close implements exec.Querier. The views stay open.
func (q *Querier) Close() error { return nil }

// seriesCharge charges the series of a selection once, though several parts have them.
type seriesCharge struct {
	budget series.Budget // nil: there is none

	mu      sync.Mutex
	charged int
}

// reach notes that the selection has at least n series.
func (c *seriesCharge) reach(n int) error {
	c.mu.Lock()
	more := max(n-c.charged, 0)
	c.charged += more
	c.mu.Unlock()
	if c.budget == nil || more == 0 {
		return nil
	}
	return c.budget.ChargeSeries(more)
}

// part returns the context in which one part selects.
func (c *seriesCharge) part(ctx context.Context) context.Context {
	if c.budget == nil {
		return ctx
	}
	return series.WithBudget(ctx, &partBudget{Budget: c.budget, all: c})
}

type partBudget struct {
	series.Budget
	all    *seriesCharge
	series atomic.Int64
}

// ChargeSeries implements series.Budget.
func (b *partBudget) ChargeSeries(n int) error { return b.all.reach(int(b.series.Add(int64(n)))) }

// Hold charges the memory of pages.
func (b *partBudget) Hold(n int64) error { return hold(b.Budget, n) }

func hold(budget series.Budget, n int64) error {
	if holder, ok := budget.(interface{ Hold(n int64) error }); ok && n > 0 {
		return holder.Hold(n)
	}
	return nil
}

// ask returns the answer of a view to a question, after its warnings.
func (v *Views) ask(ctx context.Context, h *handle, q question) (*decoder, error) {
	body, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	var received []byte
	began := time.Now()
	err = v.Call(ctx, h.Shard, methodRead, body, func(frame []byte) error {
		received = append(received, frame...)
		return nil
	})
	if err != nil {
		return nil, err
	}
	work := query.ShardWork{Shard: int(h.Shard), Reads: 1, Sent: int64(len(body)), Received: int64(len(received)), Time: time.Since(began)}
	v.mu.Lock()
	v.fetched = query.AddWork(v.fetched, work)
	v.mu.Unlock()
	d := newDecoder(received)
	v.damaged(h, d.texts())
	return &d, d.err()
}

func askJSON[T any](ctx context.Context, v *Views, h *handle, q question) (value T, _ error) {
	d, err := v.ask(ctx, h, q)
	if err == nil {
		err = json.Unmarshal(d.Rest(), &value)
	}
	return value, err
}
