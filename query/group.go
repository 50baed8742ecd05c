package query

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/metricsql"
	"github.com/varve-db/varve/series"
)

// Group runs queries one after another as one request. They share a slot, a deadline and a budget, and have
// one entry among the active queries and in the ledger. It belongs to one goroutine.
type Group struct {
	engine  *Engine
	from    storage.Queryable
	running *running
	kept    int64 // bytes that Hold has charged
}

// RunGroup admits r and calls work. Only the options of r apply to the group's queries; its text and times name the group.
func (e *Engine) RunGroup(ctx context.Context, from storage.Queryable, r Request, work func(context.Context, *Group) error) error {
	budget := e.budget(ctx)
	defer budget.memory.Close()
	ctx, running := e.active.begin(ctx, r, budget)
	defer e.active.end(running)
	admitted, leave, err := e.admit(ctx, e.gate, r.Timeout, budget)
	if err == nil {
		defer leave()
		running.admit()
		err = work(admitted, &Group{engine: e, from: from, running: running})
		if errors.Is(err, memory.ErrEnded) && admitted.Err() != nil {
			err = admitted.Err()
		}
	}
	return e.account(ctx, running, atPhase(err, "expression evaluation"))
}

// Parse parses a text as the group runs it, so a user's text has to pass Engine.Translate first.
func (g *Group) Parse(text string) (parser.Expr, error) {
	expr, err := g.engine.parse(text)
	if err != nil {
		return nil, &InvalidError{Err: metricsql.Explain(text, err, g.engine.parse)}
	}
	return expr, nil
}

// Range evaluates a range query, of which only the text and the times are read. The result is void once use has returned.
func (g *Group) Range(ctx context.Context, part Request, use func(promql.Matrix) error) (annotations.Annotations, error) {
	return g.Evaluate(ctx, part, func(value parser.Value) error {
		matrix, _ := value.(promql.Matrix)
		return use(matrix)
	})
}

// RangeThrough is Range with a wrapper around the storage, which may be nil. Prometheus's engine reads a wrapper.
func (g *Group) RangeThrough(ctx context.Context, wrap func(storage.Querier) storage.Querier, part Request, use func(promql.Matrix) error) (
	annotations.Annotations, error,
) {
	if wrap != nil {
		stored := g.from
		defer func() { g.from = stored }()
		g.from = storage.QueryableFunc(func(mint, maxt int64) (storage.Querier, error) {
			q, err := stored.Querier(mint, maxt)
			if err != nil {
				return nil, err
			}
			return wrap(q), nil
		})
	}
	return g.Range(ctx, part, use)
}

// Evaluate is Range for a query of any kind.
func (g *Group) Evaluate(ctx context.Context, part Request, use func(parser.Value) error) (annotations.Annotations, error) {
	e, whole := g.engine, g.running.budget
	budget := NewBudget(whole.bytesMax, whole.seriesMax)
	budget.memory = whole.memory
	if whole.bytesMax > 0 {
		budget.bytesMax = max(whole.bytesMax-whole.Bytes(), 1)
	}
	// Each query waits for a turn by its own work.
	budget.ticket.Store(whole.ticket.Load())
	defer whole.ticket.Load().forgetWork()
	r := g.running.request
	r.Query = part.Query
	r.Start = part.Start
	r.End = part.End
	r.Step = part.Step
	r.NoCache = true // Results that nobody asks for again would displace those of dashboards.
	r.admitted = true
	r.running = &running{request: r, budget: budget}
	defer func() { budget.memory.Give(budget.memory.Held() - g.kept) }()
	query, err := e.build(ctx, Limited(g.from, budget), r)
	if err != nil {
		return nil, err
	}
	defer query.Close()
	result, err := e.execute(series.WithBudget(ctx, budget), g.from, r, query, budget)
	g.running.include(r.running.workWithWaits())
	if limit, ok := errors.AsType[*LimitError](err); ok && limit.Limit == limitBytes {
		limit.Max = whole.bytesMax
	}
	if err != nil {
		return nil, inMemory(budget.samples(e.options.SamplesMax, err))
	}
	if result.points != nil {
		defer result.points.Release()
	}
	return result.Warnings, use(result.Value)
}

// Lookup lends a querier for names, values or series. What it returns is void once read has returned.
func (g *Group) Lookup(ctx context.Context, mint, maxt int64, read func(context.Context, storage.Querier) error) error {
	budget := NewBudget(g.running.budget.bytesMax, g.running.budget.seriesMax)
	budget.memory = g.running.budget.memory
	defer func() { budget.memory.Give(budget.memory.Held() - g.kept) }()
	q, err := Limited(g.from, budget).Querier(mint, maxt)
	if err != nil {
		return err
	}
	defer func() { _ = q.Close() }() // It has only read.
	return inMemory(read(series.WithBudget(ctx, budget), q))
}

// LabelValues returns at most limit values of a label, in order.
func (g *Group) LabelValues(ctx context.Context, name string, span [2]time.Time, limit int, ms []*labels.Matcher) (
	[]string, annotations.Annotations, error,
) {
	q, err := g.from.Querier(span[0].UnixMilli(), span[1].UnixMilli())
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = q.Close() }() // It has only read.
	budget := NewBudget(g.running.budget.bytesMax, g.running.budget.seriesMax)
	budget.memory = g.running.budget.memory
	values, warnings, err := q.LabelValues(series.WithBudget(ctx, budget), name, &storage.LabelHints{Limit: limit}, ms...)
	own := make([]string, min(len(values), limit))
	for i := range own {
		own[i] = strings.Clone(values[i]) // The strings belong to the querier.
	}
	return own, warnings, inMemory(err)
}

// Spent returns the part of its bytes of chunks that the group has read, 0 if they have no limit.
func (g *Group) Spent() float64 {
	budget := g.running.budget
	if budget.bytesMax <= 0 {
		return 0
	}
	return float64(budget.Bytes()) / float64(budget.bytesMax)
}

// Hold charges n bytes to the memory that requests share, until Release is called.
func (g *Group) Hold(n int64) error {
	g.kept += n
	return g.running.budget.Hold(n)
}

// Release gives back all that Hold has charged. It must not be called during Range.
func (g *Group) Release() {
	g.running.budget.memory.Give(g.kept)
	g.kept = 0
}

// include adds the work of one of a group's queries.
func (q *running) include(w Work) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.executor = w.Executor
	q.budget.bytes.Add(w.Bytes)
	q.budget.series.Add(w.Series)
	q.done.Samples += w.Samples
	q.done.Decoded += w.Decoded
	q.done.Windows += w.Windows
	q.done.Busy += w.Busy
	q.done.Peak = max(q.done.Peak, w.Peak)
}
