package query

import (
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/query/exec"
)

// Pruned is storage that reads fewer of its parts if it knows all selectors beforehand.
type Pruned interface {
	// ColumnsOf is Columns whose selections may fail unless they stay within one of the selectors.
	ColumnsOf(mint, maxt int64, selectors [][]*labels.Matcher) (exec.Querier, error)
}

// ColumnsOf returns a view for some selectors, of storage that may be Pruned.
func ColumnsOf(from Columnar, mint, maxt int64, selectors [][]*labels.Matcher) (exec.Querier, error) {
	if pruned, ok := from.(Pruned); ok {
		return pruned.ColumnsOf(mint, maxt, selectors)
	}
	return from.Columns(mint, maxt)
}

// columns returns a view for all that the statement selects.
func (v *evaluation) columns(mint, maxt int64) (exec.Querier, error) {
	var selectors [][]*labels.Matcher
	source, _ := splitSource(v.from)
	if _, ok := source.(Pruned); ok {
		for _, s := range gap.Selections(v.statement.Expr, v.statement.Start, v.statement.End, v.statement.LookbackDelta) {
			selectors = append(selectors, s.Matchers)
		}
	}
	return ColumnsOf(v.from, mint, maxt, selectors)
}
