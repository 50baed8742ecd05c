package query

import (
	"cmp"
	"context"
	"regexp"
	"sync"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/stats"

	"github.com/varve-db/varve/query/exec"
)

// expressions are those of queries asked before, by their text: a dashboard asks the same
// again and again. Nobody changes them.
type expressions struct {
	mu          sync.Mutex
	recent, old map[string]parser.Expr // old ones go when there are as many recent ones
	// most and bytesMax replace expressionsMax and expressionBytesMax, unless they are 0.
	most, bytesMax int
}

const (
	expressionsMax     = 512     // more than the largest dashboards have
	expressionBytesMax = 1 << 10 // of a text that is remembered
)

func (e *expressions) get(text string) parser.Expr {
	e.mu.Lock()
	defer e.mu.Unlock()
	if expr := e.recent[text]; expr != nil {
		return expr
	}
	expr := e.old[text]
	if expr != nil {
		e.putLocked(text, expr)
	}
	return expr
}

// timely finds the words by which an expression may depend on when it is asked for: the
// prepared one has numbers in their place.
var timely = regexp.MustCompile(`(?i)\b(start|end|range|step)\b`)

// put remembers what Prometheus's engine has prepared of a text, if that does not depend
// on the times of the query. The engine must not evaluate it: it writes to it.
func (e *expressions) put(text string, expr parser.Expr) {
	if len(text) > cmp.Or(e.bytesMax, expressionBytesMax) || timely.MatchString(text) {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.putLocked(text, expr)
}

func (e *expressions) putLocked(text string, expr parser.Expr) {
	if len(e.recent) >= cmp.Or(e.most, expressionsMax) {
		e.old, e.recent = e.recent, nil
	}
	if e.recent == nil {
		e.recent = make(map[string]parser.Expr, expressionsMax)
	}
	e.recent[text] = expr
}

// prepare is build for the columnar executor, which takes an expression as it is.
func (e *Engine) prepare(ctx context.Context, from storage.Queryable, r Request) (promql.Query, error) {
	expr := e.expressions.get(r.Query)
	if expr == nil || r.Step != 0 && expr.Type() == parser.ValueTypeMatrix { // build refuses the latter
		return e.build(ctx, from, r)
	}
	q := &repeated{
		text:      r.Query,
		statement: parser.EvalStmt{Expr: expr, Start: r.Start, End: r.End, Interval: r.Step, LookbackDelta: r.Lookback},
		stats:     stats.Statistics{Timers: stats.NewQueryTimers(), Samples: stats.NewQuerySamples(r.PerStepStats && !e.options.NoPerStepStats)},
	}
	if r.Step == 0 {
		q.statement.End = r.Start
	}
	if r.Lookback <= 0 {
		q.statement.LookbackDelta = e.options.Lookback
	}
	return q, nil
}

// repeated is a query whose expression the columnar executor has evaluated before.
type repeated struct {
	text      string
	statement parser.EvalStmt
	stats     stats.Statistics
}

// Statement implements promql.Query.
func (q *repeated) Statement() parser.Statement { return &q.statement }

// Stats implements promql.Query.
func (q *repeated) Stats() *stats.Statistics { return &q.stats }

func (q *repeated) String() string { return q.text }

// Exec implements promql.Query. Nobody calls it: what the columnar executor does not take
// this time is parsed anew for Prometheus's engine, which writes to expressions.
func (q *repeated) Exec(context.Context) *promql.Result {
	return &promql.Result{Err: exec.ErrUnclaimed}
}

// Close implements promql.Query.
func (q *repeated) Close() {}

// Cancel implements promql.Query.
func (q *repeated) Cancel() {}
