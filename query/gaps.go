package query

import (
	"context"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/gap"
)

// Selections returns what a query reads. It asks no storage, since cached steps select nothing.
// An invalid query reads nothing.
func (e *Engine) Selections(r Request) []gap.Selection {
	query, err := e.prepare(context.Background(), nil, r)
	if err != nil {
		return nil
	}
	defer query.Close()
	s, ok := query.Statement().(*parser.EvalStmt)
	if !ok {
		return nil
	}
	return gap.Selections(s.Expr, s.Start, s.End, s.LookbackDelta)
}
