package query

import (
	"cmp"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
)

// checkSteps refuses subqueries of more steps than a query may hold samples. Both
// executors have memory for each step of one, whether there are samples or not, and some
// characters ask for more steps than any machine has room for.
func (e *Engine) checkSteps(query promql.Query) error {
	most := int64(e.options.SamplesMax)
	s, ok := query.Statement().(*parser.EvalStmt)
	if !ok || most <= 0 || e.subquerySteps(s.Expr, s.End.UnixMilli()-s.Start.UnixMilli()) <= most {
		return nil
	}
	e.metrics.limits.WithLabelValues("steps").Inc()
	return &LimitError{Limit: limitSteps, Max: most}
}

// subquerySteps returns how many steps the longest subquery of node has at most, if the
// node itself is evaluated for span milliseconds. The depth of node is bounded.
func (e *Engine) subquerySteps(node parser.Node, span int64) (most int64) {
	switch n := node.(type) {
	case *parser.StepInvariantExpr:
		span = 0
	case *parser.SubqueryExpr:
		if n.Timestamp != nil {
			span = 0
		}
		span += n.Range.Milliseconds()
		most = span/max(cmp.Or(n.Step, e.options.SubqueryStep()).Milliseconds(), 1) + 1
	}
	for child := range parser.ChildrenIter(node) {
		most = max(most, e.subquerySteps(child, span))
	}
	return most
}
