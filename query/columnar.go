package query

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"
	"github.com/prometheus/prometheus/util/stats"

	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/series"
)

// columnarInTurn is columnar, and starts it again if its shards were stopped for want of a turn. Each new start needs
// far more work than the last one, so there are few.
func (e *Engine) columnarInTurn(ctx context.Context, from Columnar, r Request, query promql.Query, budget *Budget) (*Result, error) {
	for {
		result, err := e.columnar(ctx, from, r, query, budget)
		if !errors.Is(err, errNoTurn) {
			return result, err
		}
		budget.reset()
		query.Stats().Samples.TotalSamples = 0
		if err := budget.ticket.Load().awaitRestart(); err != nil {
			return nil, err
		}
	}
}

// columnar evaluates the statement of query, which Prometheus's engine has parsed
// and prepared, on the columnar executor. It returns exec.ErrUnclaimed if that
// leaves it to the engine.
func (e *Engine) columnar(ctx context.Context, from Columnar, r Request, query promql.Query, budget *Budget) (*Result, error) {
	statement := query.Statement().(*parser.EvalStmt)
	if exec.UnclaimedResult(statement.Expr) != "" {
		return nil, exec.ErrUnclaimed
	}
	done := query.Stats()
	whole := done.Timers.GetTimer(stats.ExecTotalTime).Start()
	defer whole.Stop()
	timer := done.Timers.GetTimer(stats.EvalTotalTime).Start()
	defer timer.Stop()

	v := &evaluation{
		engine: e, from: from, request: r, statement: statement, budget: budget,
		timers: done.Timers, samples: done.Samples, grid: gridOf(statement),
	}
	kept := e.results.of(v) // before there is a view
	if err := kept.awaitEqual(ctx); err != nil {
		return nil, err
	}
	preparing := v.timers.GetTimer(stats.QueryPreparationTime).Start()
	err := v.open(ctx)
	preparing.Stop()
	if err != nil {
		return nil, err
	}
	view := v.view
	defer view.Close()
	kept = kept.markedBy(view)
	var tree *plan.Tree // of the whole query, for what it says of resolutions
	if len(v.coverage) > 0 {
		tree = v.plan(v.unwatched(), "")
		v.resolved = resolutions(tree)
		if tree.LastApart {
			kept = nil
		}
	}
	v.partial = kept != nil
	if r.PerStepStats {
		v.perStep = make([]int64, v.grid.Count())
	}
	var value parser.Value
	var notes annotations.Annotations
	if kept != nil {
		value, notes, err = kept.answer(ctx)
	} else {
		value, notes, err = v.run(ctx, v.grid)
	}
	v.finish()
	if err != nil {
		return nil, err
	}
	notes.Merge(view.Warnings())
	if tree != nil {
		annotateResolutions(&notes, tree)
	}
	return &Result{Value: value, Warnings: notes, Stats: done, Budget: budget, query: query, points: &v.points}, nil
}

// evaluation is a query on its way through the columnar executor.
type evaluation struct {
	engine    *Engine
	from      Columnar
	view      exec.Querier
	windows   exec.Windowed // of view; nil if it has none
	coverage  []plan.Coverage
	margin    int64  // by which view begins before the query, milliseconds
	resolved  string // which windows are read
	partial   bool   // the cache may give some of the steps
	request   Request
	statement *parser.EvalStmt
	grid      exec.Grid
	budget    *Budget
	timers    *stats.QueryTimers
	samples   *stats.QuerySamples
	perStep   []int64
	points    exec.Points // of the result
	referred  atomic.Bool // parts were left to Prometheus's engine

	// coverageOf is the coverage of some series; nil if it is not known.
	coverageOf func(ms []*labels.Matcher) []plan.Coverage
}

// run evaluates the statement at the steps of grid, which may be a part of its own.
func (v *evaluation) run(ctx context.Context, grid exec.Grid) (parser.Value, annotations.Annotations, error) {
	preparing := v.timers.GetTimer(stats.QueryPreparationTime).Start()
	q := v.newExecution()
	q.PerStep = v.perStep
	if admitted := admissionOf(ctx); admitted != nil {
		admitted.onlyNewSteps.Store(grid.Start > v.grid.Start)
		q.OneWorker = &admitted.oneWorker
	}
	op, stop, err := v.build(q, grid)
	defer stop()
	preparing.Stop()
	if err != nil {
		return nil, nil, err
	}
	inner := v.timers.GetTimer(stats.InnerEvalTime).Start()
	var value parser.Value
	if kind := v.statement.Expr.Type(); kind == parser.ValueTypeMatrix {
		value, err = q.EvalRange(ctx, op)
	} else {
		value, err = q.Eval(ctx, op, v.statement.Interval == 0, kind)
	}
	inner.Stop()
	v.samples.TotalSamples += q.Samples()
	v.samples.PeakSamples = max(v.samples.PeakSamples, int(q.Peak()))
	return value, q.Notes(), err
}

// finish writes down what was done.
func (v *evaluation) finish() {
	s := v.samples
	s.TotalSamplesPerStep = v.perStep
	s.SamplesRead, s.TotalSeries = v.request.running.work().Decoded, v.budget.Series()
	s.StartTimestamp, s.Interval = v.grid.Start, v.grid.Step
	s.EnablePerStepStats = v.perStep != nil
}

// gridOf returns the steps of a statement.
func gridOf(s *parser.EvalStmt) exec.Grid {
	grid := exec.Grid{Start: s.Start.UnixMilli(), End: s.End.UnixMilli(), Step: s.Interval.Milliseconds()}
	if s.Interval == 0 {
		grid.End, grid.Step = grid.Start, 1
	}
	return grid
}

// subqueryStep returns the step of subqueries that name none, in milliseconds. It stays the same
// during a reload, so that a kept result matches its key.
func (v *evaluation) subqueryStep() int64 {
	if v.request.subqueryStep == 0 {
		v.request.subqueryStep = v.engine.options.SubqueryStep().Milliseconds()
	}
	return v.request.subqueryStep
}

// newExecution returns the evaluation of a part, which counts for the query.
func (v *evaluation) newExecution() *exec.Query {
	q := v.unwatched()
	q.Points = &v.points
	v.request.running.watch(q)
	return q
}

// unwatched returns an evaluation that counts for nothing.
func (v *evaluation) unwatched() *exec.Query {
	e, r, s, budget := v.engine, v.request, v.statement, v.budget
	step := v.subqueryStep()
	q := &exec.Query{
		From:            v.view,
		Windows:         exec.Windows{From: v.windows, Coverage: v.coverage, Coarsest: e.coarsest(r), CoverageOf: v.coverageOf, Partial: v.partial},
		Lookback:        s.LookbackDelta.Milliseconds(),
		DelayedNames:    e.options.DelayedNameRemoval,
		StartTimestamps: e.options.UseStartTimestamps,
		SubqueryStep:    func(int64) int64 { return step },
		SamplesMax:      int64(max(e.options.SamplesMax, 0)),
		Memory:          budget.memory,
		Extra:           e.slots,
		Charge: func(ctx context.Context, vs *parser.VectorSelector, mint, maxt int64) context.Context {
			return series.WithBudget(ctx, &selectorBudget{whole: budget, matchers: vs.LabelMatchers, work: workPerSeries(mint, maxt)})
		},
	}
	q.Windows.KeepEstimates = r.keepsEstimates
	if r.UseStartTimestamps != nil {
		q.StartTimestamps = *r.UseStartTimestamps
	}
	q.Reference = func(ctx context.Context, expr parser.Expr, grid exec.Grid) (promql.Matrix, annotations.Annotations, error) {
		if err := checkGrowth(expr); err != nil {
			return nil, nil, err
		}
		r := r
		r.Lookback, r.Query = s.LookbackDelta, e.partOf(r.Query, expr)
		v.referred.Store(true)
		return e.reference(ctx, Limited(v.from, budget), r, grid)
	}
	return q
}

// reference evaluates r, a part of a query, on Prometheus's engine.
func (e *Engine) reference(ctx context.Context, from storage.Queryable, r Request, grid exec.Grid) (promql.Matrix, annotations.Annotations, error) {
	options := promql.NewPrometheusQueryOpts(false, r.Lookback, r.UseStartTimestamps)
	var query promql.Query
	var err error
	if grid.Instant() {
		query, err = e.promql.NewInstantQuery(ctx, from, options, r.Query, time.UnixMilli(grid.Start))
	} else {
		query, err = e.promql.NewRangeQuery(ctx, from, options, r.Query, time.UnixMilli(grid.Start), time.UnixMilli(grid.End), time.Duration(grid.Step)*time.Millisecond)
	}
	if err != nil {
		return nil, nil, err
	}
	// The query is not closed: its points become rows, and go with them.
	answer := execReference(ctx, query)
	switch v := answer.Value.(type) {
	case promql.Matrix:
		return v, answer.Warnings, answer.Err
	case promql.Vector:
		return vectorMatrix(v), answer.Warnings, answer.Err
	case promql.Scalar:
		return promql.Matrix{{Metric: labels.EmptyLabels(), Floats: []promql.FPoint{{T: v.T, F: v.V}}}}, answer.Warnings, answer.Err
	case nil:
		return nil, answer.Warnings, answer.Err
	}
	return nil, nil, errors.New("reference engine: unexpected type of result")
}

// partOf returns the text of a part of a query as the user wrote it, at its place in the
// query, so that annotations point there. A part that the plan has rewritten is printed.
func (e *Engine) partOf(query string, part parser.Expr) string {
	text, at := part.String(), part.PositionRange()
	if at.Start < 0 || at.End <= at.Start || int(at.End) > len(query) {
		return text
	}
	written := query[at.Start:at.End]
	if own, err := e.parser.ParseExpr(written); err != nil || own.String() != text {
		return text
	}
	return strings.Repeat(" ", int(at.Start)) + written
}

func vectorMatrix(v promql.Vector) promql.Matrix {
	m := make(promql.Matrix, len(v))
	for i, s := range v {
		m[i] = promql.Series{Metric: s.Metric, DropName: s.DropName}
		if s.H != nil {
			m[i].Histograms = []promql.HPoint{{T: s.T, H: s.H}}
		} else {
			m[i].Floats = []promql.FPoint{{T: s.T, F: s.F}}
		}
	}
	return m
}
