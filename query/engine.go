package query

import (
	"context"
	"errors"
	"math"
	"net"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"
	"github.com/prometheus/prometheus/util/features"
	"github.com/prometheus/prometheus/util/stats"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/metricsql"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/ledger"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/series"
)

// Engine runs queries within limits.
type Engine struct {
	options Options
	parser  parser.Parser
	promql  *promql.Engine
	gate    *gate
	streams *gate // of work that goes on while its answer is sent
	pushed  *gate // of the parts of other nodes' queries
	slots   *exec.Slots
	active  active
	ledger  *ledger.Ledger
	metrics *metrics
	memory  *memory.Use
	results *results // nil if none are kept
	expressions
	features features.Collector
	refusals refusals
}

// New returns an engine.
func New(options Options) *Engine {
	o := options.withDefaults()
	e := &Engine{options: o, parser: o.parser(), features: features.NewRegistry(), slots: exec.NewSlots(0)}
	e.expressions = expressions{most: o.ParsedMax, bytesMax: o.ParsedBytesMax}
	if e.memory = o.MemoryUse; e.memory == nil {
		e.memory = o.Memory.Use("queries")
	}
	e.gate = o.newGate(o.ConcurrentMax, e.memory)
	e.streams = o.newGate(o.ConcurrentMax/2, e.memory)
	e.pushed = o.newGate(o.ConcurrentMax, e.memory)
	e.gate.archive, e.streams.archive = newArchiveGate(e.gate, false), newArchiveGate(e.streams, true)
	e.metrics = newMetrics(o.Registerer, e.gate)
	e.ledger = ledger.New(e.parser, ledger.Options{EntriesMax: o.LedgerMax})
	if o.CacheBytes > 0 {
		e.results = newResults(o.CacheBytes, max(o.CacheCostMin, 0), o.Registerer)
	}
	e.promql = promql.NewEngine(promql.EngineOpts{
		Logger:                   o.Logger,
		MaxSamples:               unlimited(o.SamplesMax),
		Timeout:                  o.Timeout,
		LookbackDelta:            o.Lookback,
		NoStepSubqueryIntervalFn: func(int64) int64 { return o.SubqueryStep().Milliseconds() },
		EnableAtModifier:         true,
		EnableNegativeOffset:     true,
		EnablePerStepStats:       !o.NoPerStepStats,
		EnableDelayedNameRemoval: o.DelayedNameRemoval,
		UseStartTimestamps:       o.UseStartTimestamps,
		FeatureRegistry:          e.features,
		Parser:                   e.parser,
	})
	return e
}

func unlimited(n int) int {
	if n < 0 {
		return math.MaxInt
	}
	return n
}

// Request is one question.
type Request struct {
	Query string
	// Start and End bound a range; an instant query is asked at Start.
	Start, End time.Time
	// Step is the distance between a range's points; zero asks an instant query.
	Step time.Duration
	// Timeout shortens the engine's; Lookback replaces it. Zero leaves it alone.
	Timeout  time.Duration
	Lookback time.Duration
	// Reference asks for Prometheus's engine in place of the columnar executor.
	Reference bool
	// Coarsest bounds the windows that are read in place of samples; the zero value
	// leaves that to the engine.
	Coarsest plan.Coarsest
	// NoCache neither uses nor keeps results for the next time.
	NoCache bool
	// PerStepStats asks for statistics of each step, Measure for the costs of each
	// operator; both do without kept results.
	PerStepStats bool
	Measure      bool
	// UseStartTimestamps overrides the engine's option.
	UseStartTimestamps *bool
	// ExplainZeros asks for an info if the result is empty or zero for want of start timestamps or of wider windows.
	ExplainZeros bool
	// CheckDeltas asks for an info if the first selector reads native deltas, whatever the result.
	CheckDeltas bool
	// Metadata describes metrics. Without it, none is taken for native deltas.
	Metadata func(metric string, limit, perMetric int) map[string][]series.Metadata
	// Client is the address from which is asked, User who Grafana says it is for,
	// and Origin what is known of the reason.
	Client net.Addr
	User   string
	Origin ledger.Origin
	// Observer may be nil. The queries of a Group do not call it.
	Observer Observer

	running  *running
	admitted bool // its Group has a slot

	subqueryStep int64 // see evaluation.subqueryStep

	translated     *translation // nil unless Translate has rewritten Query
	keepsEstimates bool         // see withinLimits
}

// Observer sees each valid query before it runs, also one that then fails or is answered from the cache.
type Observer interface {
	Parsed(parser.Expr)
}

// Result is the answer to a Request. Close gives its memory back.
type Result struct {
	Value    parser.Value
	Warnings annotations.Annotations
	Stats    *stats.Statistics
	// Budget tells what storage charged.
	Budget *Budget
	// Work is what was done for it.
	Work Work
	// Shards is what each shard evaluated of it, if any did.
	Shards []ShardWork
	// Plan and Costs are those of the columnar executor, if Request.Measure asked
	// for them.
	Plan  *plan.Tree
	Costs map[*plan.Node]exec.Cost
	query promql.Query

	points *exec.Points // of Value; nil if that is of Prometheus's engine
}

// Close gives the result's memory back to the engine; Value is void after it.
func (r *Result) Close() {
	if r.points != nil {
		r.points.Release()
	}
	r.query.Close()
	r.Budget.memory.Close()
}

// Run answers r from storage. A query that cannot be run is an *InvalidError, one
// that is over a limit wraps a *LimitError; promql.ErrQueryTimeout and
// promql.ErrQueryCanceled say how ctx ended.
func (e *Engine) Run(ctx context.Context, from storage.Queryable, r Request) (*Result, error) {
	budget := e.budget(ctx)
	result, err := e.run(ctx, from, r, budget)
	if err != nil {
		budget.memory.Close()
		return nil, err
	}
	// What is left until its client has read it.
	surplus := budget.memory.Held() - resultBytes(result.Value)
	budget.memory.Give(surplus - min(resultLabelBytes(result.Value), max(surplus, 0)))
	budget.Settle()
	return result, nil
}

// resultBytes is what a result counts for in memory.
func resultBytes(value parser.Value) int64 {
	switch v := value.(type) {
	case promql.Matrix:
		return int64(v.TotalSamples())*PointBytes + int64(len(v))*seriesBytes
	case promql.Vector:
		return int64(len(v)) * (PointBytes + seriesBytes)
	}
	return 0
}

// resultLabelBytes is the size of a result's labels.
func resultLabelBytes(value parser.Value) (bytes int64) {
	switch v := value.(type) {
	case promql.Matrix:
		for i := range v {
			bytes += int64(v[i].Metric.ByteSize())
		}
	case promql.Vector:
		for i := range v {
			bytes += int64(v[i].Metric.ByteSize())
		}
	}
	return bytes
}

// budget returns a new request's.
func (e *Engine) budget(ctx context.Context) *Budget {
	budget := NewBudget(e.options.BytesMax, e.options.SeriesMax)
	budget.memory = e.memory.Open(ctx.Done())
	return budget
}

func (e *Engine) run(ctx context.Context, from storage.Queryable, r Request, budget *Budget) (*Result, error) {
	build := e.build
	if _, ok := from.(Columnar); ok && !e.options.ReferenceOnly && !r.Reference {
		build = e.prepare
	}
	query, err := build(ctx, Limited(from, budget), r)
	if err != nil {
		return nil, err
	}
	if statement, ok := query.Statement().(*parser.EvalStmt); ok && r.Observer != nil {
		r.Observer.Parsed(statement.Expr)
	}
	r.NoCache = r.NoCache || r.Measure
	ctx, r.running = e.active.begin(ctx, r, budget)
	defer e.active.end(r.running)
	deadline := time.Now().Add(e.Timeout(r.Timeout))
	result, err := e.execute(ctx, from, r, query, budget)
	err = inMemory(budget.samples(e.options.SamplesMax, err))
	if cheaper, limit := e.withinLimits(r, err, time.Until(deadline)); limit != nil {
		budget.reset()
		if second, invalid := build(ctx, Limited(from, budget), cheaper); invalid == nil {
			query.Close()
			query = second
			if result, err = e.execute(ctx, from, cheaper, query, budget); err == nil {
				result.Warnings.Add(readLess(limit))
			}
			err = inMemory(budget.samples(e.options.SamplesMax, err))
		}
	}
	if errors.Is(err, memory.ErrEnded) {
		if err = ctx.Err(); err == nil { // it is the deadline that this request has of its own
			err = context.DeadlineExceeded
		}
		err = atPhase(err, "expression evaluation")
	}
	if err = e.account(ctx, r.running, err); err != nil {
		query.Close()
		return nil, err
	}
	result.Work = r.running.work()
	result.Shards = r.running.shards
	result.Plan, result.Costs = r.running.costs()
	return result, nil
}

// execute evaluates query, which is r's, when it has a slot.
func (e *Engine) execute(ctx context.Context, from storage.Queryable, r Request, query promql.Query, budget *Budget) (*Result, error) {
	if err := e.checkSteps(query); err != nil {
		return nil, err
	}
	done := query.Stats()
	if !r.admitted {
		queued := done.Timers.GetTimer(stats.ExecQueueTime).Start()
		admitted, leave, err := e.admit(ctx, e.gate, r.Timeout, budget)
		queued.Stop()
		if err != nil {
			return nil, err
		}
		defer leave()
		ctx = admitted
	}
	r.running.admit()
	columns, ok := from.(Columnar)
	if ok && !e.options.ReferenceOnly && !r.Reference {
		r.running.on(executorColumnar)
		result, err := e.columnarInTurn(ctx, columns, r, query, budget)
		if !errors.Is(err, exec.ErrUnclaimed) {
			if _, known := query.(*repeated); err == nil && !known && !r.admitted {
				e.expressions.put(r.Query, query.Statement().(*parser.EvalStmt).Expr)
			}
			e.metrics.ran(done.Samples, budget, err)
			if err == nil {
				e.explainZeros(ctx, from, r, result)
			}
			return result, atPhase(err, "expression evaluation")
		}
	}
	if _, known := query.(*repeated); known {
		var err error
		if query, err = e.build(ctx, Limited(from, budget), r); err != nil {
			return nil, err
		}
		done = query.Stats()
	}
	if statement, ok := query.Statement().(*parser.EvalStmt); ok {
		if err := checkGrowth(statement.Expr); err != nil {
			return nil, err
		}
	}
	var lacks annotations.Annotations
	if ok { // before the evaluation, which replaces the subqueries in the statement
		var err error
		if lacks, err = e.annotateReference(ctx, columns, r, query, budget); err != nil {
			return nil, err
		}
	}
	r.running.on(executorReference)
	answer := execReference(ctx, query)
	r.running.reference(done)
	e.metrics.ran(done.Samples, budget, answer.Err)
	if answer.Err != nil {
		return nil, atPhase(answer.Err, "expression evaluation")
	}
	answer.Warnings.Merge(lacks)
	result := &Result{Value: answer.Value, Warnings: answer.Warnings, Stats: done, Budget: budget, query: query}
	e.explainZeros(ctx, from, r, result)
	return result, nil
}

// build parses r and checks it against what needs no storage.
func (e *Engine) build(ctx context.Context, from storage.Queryable, r Request) (promql.Query, error) {
	if err := e.checkText(r.Query); err != nil {
		return nil, err
	}
	options := promql.NewPrometheusQueryOpts(r.PerStepStats, r.Lookback, r.UseStartTimestamps)
	var query promql.Query
	var err error
	if r.Step == 0 {
		query, err = e.promql.NewInstantQuery(ctx, from, options, r.Query, r.Start)
	} else {
		query, err = e.promql.NewRangeQuery(ctx, from, options, r.Query, r.Start, r.End, r.Step)
	}
	if err != nil {
		return nil, &InvalidError{Err: metricsql.Explain(r.Query, err, e.parse)}
	}
	if statement, ok := query.Statement().(*parser.EvalStmt); ok {
		if err := e.checkDepth(statement.Expr); err != nil {
			query.Close()
			return nil, err
		}
	}
	return query, nil
}

// Admit lets work other than a query take part in the engine's limits: it waits
// for a slot and returns a context with the deadline (timeout shortens the
// engine's) and a budget. The function returned gives both back.
func (e *Engine) Admit(ctx context.Context, timeout time.Duration) (context.Context, *Budget, func(), error) {
	return e.admitWork(ctx, e.gate, timeout)
}

// AdmitStream is Admit for work that goes on while its answer is sent, which takes as
// long as the client likes: it has slots of its own, half as many, so that clients
// that do not read hold up each other and no queries.
func (e *Engine) AdmitStream(ctx context.Context) (context.Context, *Budget, func(), error) {
	return e.admitWork(ctx, e.streams, 0)
}

func (e *Engine) admitWork(ctx context.Context, g *gate, timeout time.Duration) (context.Context, *Budget, func(), error) {
	budget := e.budget(ctx)
	ctx, leave, err := e.admit(ctx, g, timeout, budget)
	if err != nil {
		e.refusals.note(err)
		budget.memory.Close()
		return nil, nil, nil, err
	}
	return ctx, budget, func() {
		leave()
		if !budget.kept {
			budget.memory.Close()
		}
	}, nil
}

// Timeout returns how long a request may take that asks for a timeout, or with 0 for none.
func (e *Engine) Timeout(asked time.Duration) time.Duration {
	if asked <= 0 {
		return e.options.Timeout
	}
	return min(asked, e.options.Timeout)
}

func (e *Engine) admit(ctx context.Context, g *gate, timeout time.Duration, budget *Budget) (context.Context, func(), error) {
	ctx, cancel := context.WithTimeout(series.WithBudget(ctx, budget), e.Timeout(timeout))
	began := time.Now()
	admitted := &admission{Context: ctx, budget: budget, metrics: e.metrics}
	err := admitted.ticket.enter(ctx, g, budget.memory)
	e.metrics.queued(time.Since(began), err)
	if err != nil {
		cancel()
		return nil, nil, err
	}
	budget.memory.Until(ctx.Done())
	budget.ticket.Store(&admitted.ticket)
	return admitted, func() { cancel(); admitted.leave() }, nil
}

// parse parses PromQL within the limits on its text.
func (e *Engine) parse(query string) (parser.Expr, error) {
	if err := e.checkText(query); err != nil {
		return nil, err
	}
	expr, err := e.parser.ParseExpr(query)
	if err != nil {
		return nil, err
	}
	return expr, e.checkDepth(expr)
}

// selectorsMax bounds the selectors of a request: each keeps its place in all series
// that it matches while they are merged.
const selectorsMax = 1000

// ParseSelectors parses each text as a series selector; a text that repeats another
// counts once.
func (e *Engine) ParseSelectors(texts []string) ([][]*labels.Matcher, error) {
	size := 0
	for _, text := range texts {
		size += len(text)
	}
	if err := e.checkSize(size); err != nil {
		return nil, err
	}
	distinct := make([]string, 0, min(len(texts), selectorsMax+1))
	seen := make(map[string]struct{}, cap(distinct))
	for _, text := range texts {
		if _, again := seen[text]; again {
			continue
		}
		if len(distinct) == selectorsMax {
			return nil, invalidf("there are more than %s selectors", readable.Count(selectorsMax))
		}
		seen[text], distinct = struct{}{}, append(distinct, text)
	}
	if err := checkPatterns(distinct...); err != nil {
		return nil, err
	}
	sets, err := e.parser.ParseMetricSelectors(distinct)
	if err != nil {
		return nil, &InvalidError{Err: err}
	}
	return sets, nil
}

// PointsMax returns how many steps a range query may have.
func (e *Engine) PointsMax() int { return unlimited(e.options.PointsMax) }

// Lookback returns how long a sample stands for its series.
func (e *Engine) Lookback() time.Duration { return e.options.Lookback }

// Features returns what the query language offers, by category and name.
func (e *Engine) Features() map[string]map[string]bool { return e.features.Get() }
