package exec

import "github.com/prometheus/prometheus/promql/parser"

// Build plans an expression that promql.PreprocessExpr has prepared and returns
// its operator. claims is as for Plan.
func Build(q *Query, expr parser.Expr, grid Grid, claims func(parser.Expr) bool) (Operator, error) {
	return FromPlan(q, Plan(q, expr, grid, claims))
}
