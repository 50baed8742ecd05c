package rules

import (
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/metricsql/native"
)

// effect is what a lack of samples can do to the result of an expression, beside taking series away.
type effect uint8

const (
	falls   effect = 1 << iota // a value
	rises                      // a value
	appears                    // a series, so an alert fires on a lack
)

// negated swaps falls and rises.
func (e effect) negated() effect { return e&appears | (e&falls)<<1 | (e&rises)>>1 }

// effectOn judges an expression. Recorded returns the effect on the series of a selector.
func effectOn(node parser.Node, recorded func([]*labels.Matcher) effect) (e effect) {
	switch n := node.(type) {
	case *parser.VectorSelector:
		return recorded(n.LabelMatchers)
	case *parser.BinaryExpr:
		return effectOnBinary(n, effectOn(n.LHS, recorded), effectOn(n.RHS, recorded))
	case *parser.UnaryExpr:
		if n.Op == parser.SUB {
			return effectOn(n.Expr, recorded).negated()
		}
	case *parser.AggregateExpr:
		if n.Op == parser.SUM || n.Op == parser.COUNT || n.Op == parser.COUNT_VALUES {
			e = falls
		}
	case *parser.Call:
		switch native.Name(n) {
		case "absent", "absent_over_time":
			e = appears
		case "sum_over_time", "count_over_time", "increase", "increase_pure", "integrate", "changes":
			e = falls
		case "abs":
			e = effectOn(n.Args[0], recorded)
			return e | e.negated()
		}
	}
	for child := range parser.ChildrenIter(node) {
		e |= effectOn(child, recorded)
	}
	return e
}

func effectOnBinary(n *parser.BinaryExpr, left, right effect) effect {
	truth := left | right.negated() // of left > right
	switch n.Op {
	case parser.SUB, parser.DIV:
		return truth
	case parser.LUNLESS:
		if dropsOldSamples(n) {
			return left // A lack on the right only lets the left side through, as it is without the filter.
		}
		return left | appears
	case parser.LAND:
		return left | right&appears
	case parser.LOR:
		if len(parser.ExtractSelectors(n.RHS)) == 0 { // A constant stands in for what is absent.
			return left | falls
		}
		return left | right
	case parser.GTR, parser.GTE:
	case parser.LSS, parser.LTE:
		truth = truth.negated()
	case parser.EQLC, parser.NEQ:
		truth |= truth.negated()
	default:
		return left | right
	}
	if n.ReturnBool {
		return truth
	}
	if n.LHS.Type() == parser.ValueTypeScalar {
		left = right // A filter returns the values of its vector.
	}
	if truth&(rises|appears) != 0 {
		return left | appears
	}
	return left
}

// dropsOldSamples reports whether an unless has the form "x unless (timestamp(x) < time() - age and y)".
// Varve's own alerts use it, and a gap must not delay them: some are about the outage that causes the gap.
func dropsOldSamples(unless *parser.BinaryExpr) bool {
	return strings.HasPrefix(unless.RHS.String(), "(timestamp("+unless.LHS.String()+") < time() - ")
}
