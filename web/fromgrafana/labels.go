package fromgrafana

import (
	"regexp"
	"slices"

	"github.com/prometheus/prometheus/promql/parser"
)

var variableGrouping = regexp.MustCompile(`(?i)\b(by|on)\s*\([^)]*\$`)

// resultLabels returns the labels of a query's series in order, if the query alone tells them.
func (q *queryDraft) resultLabels() (labels []string, known bool) {
	if variableGrouping.MatchString(q.expr) {
		return nil, false
	}
	return labelsOf(q.parsed)
}

func labelsOf(expr parser.Expr) (labels []string, known bool) {
	switch e := expr.(type) {
	case *parser.ParenExpr:
		return labelsOf(e.Expr)
	case *parser.AggregateExpr:
		if e.Op == parser.TOPK || e.Op == parser.BOTTOMK {
			return labelsOf(e.Expr)
		}
		if !e.Without && e.Param == nil {
			return slices.Sorted(slices.Values(e.Grouping)), true
		}
	case *parser.Call:
		switch e.Func.Name {
		case "abs", "ceil", "floor", "round", "clamp", "clamp_min", "clamp_max", "sort", "sort_desc":
			return labelsOf(itemAt(e.Args, 0))
		case "histogram_quantile":
			labels, known = labelsOf(itemAt(e.Args, 1))
			return slices.DeleteFunc(labels, func(label string) bool { return label == "le" }), known
		}
	case *parser.BinaryExpr:
		matching := e.VectorMatching
		if _, isNumber := e.LHS.(*parser.NumberLiteral); isNumber {
			return labelsOf(e.RHS)
		}
		if matching == nil {
			return labelsOf(e.LHS)
		}
		if matching.Card == parser.CardOneToOne && !matching.On && len(matching.MatchingLabels) == 0 {
			return labelsOf(e.LHS)
		}
	}
	return nil, false
}
