package why

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

func (s *search) binary(ctx context.Context, n *parser.BinaryExpr, c scope) {
	filters := n.Op.IsComparisonOperator() && !n.ReturnBool
	switch {
	case n.Op == parser.LUNLESS:
		if !s.descend(ctx, c, &n.LHS) {
			s.add(Finding{Kind: KindJoin, Expr: n.String(), Text: "`unless` removes every series, because each has a partner on the right."})
		}
	case s.descend(ctx, c, &n.LHS, &n.RHS):
	case filters && !s.count(ctx, withBool(n), c).empty():
		s.comparison(ctx, n, c)
	case n.LHS.Type() == parser.ValueTypeVector && n.RHS.Type() == parser.ValueTypeVector:
		s.join(ctx, n, c)
	default:
		s.other(n, n.Op.String(), "")
	}
}

// withBool returns a comparison that keeps every pair.
func withBool(n *parser.BinaryExpr) *parser.BinaryExpr {
	all := *n
	all.ReturnBool = true
	return &all
}

func (s *search) comparison(ctx context.Context, n *parser.BinaryExpr, c scope) {
	kept := n.LHS
	if kept.Type() != parser.ValueTypeVector {
		kept = n.RHS
	}
	text := code(n.String()) + " is false for every series."
	if n.LHS.Type() == n.RHS.Type() {
		text += s.values(ctx, "On the left", n.LHS, c) + s.values(ctx, "On the right", n.RHS, c)
	} else {
		text += s.values(ctx, "Without the comparison", kept, c)
	}
	s.add(Finding{Kind: KindComparison, Expr: n.String(), Text: text})
}

// values describes the range of a part's floats in a sentence.
func (s *search) values(ctx context.Context, opening string, e parser.Expr, c scope) string {
	least := s.ask(ctx, s.over(c.lift("min_over_time", "min("+e.String()+")")))
	most := s.ask(ctx, s.over(c.lift("max_over_time", "max("+e.String()+")")))
	switch {
	case least.empty():
		return ""
	case least.low > most.high:
		return " " + opening + ", all values are NaN."
	case least.low == most.high:
		return fmt.Sprintf(" %s, every number is %s.", opening, number(least.low))
	}
	return fmt.Sprintf(" %s, the values range from %s to %s.", opening, number(least.low), number(most.high))
}

// join explains an operator whose sides both have series. It compares their labels at the last step at
// which both have some.
func (s *search) join(ctx context.Context, n *parser.BinaryExpr, c scope) {
	f := Finding{Kind: KindJoin, Expr: n.String(), oneOf: true}
	leftTimes := s.count(ctx, n.LHS, c).times
	common := slices.DeleteFunc(slices.Clone(s.count(ctx, n.RHS, c).times), func(t int64) bool {
		_, both := slices.BinarySearch(leftTimes, t)
		return !both
	})
	if len(common) == 0 {
		f.Text = "Both sides of " + code(n.Op.String()) + " have series, but never at the same time."
		s.add(f)
		return
	}
	at := common[len(common)-1]
	side := func(e parser.Expr) result {
		return s.ask(ctx, probe{text: c.lift("last_over_time", e.String()), start: at, end: at, labelSets: true})
	}
	left, right := side(n.LHS), side(n.RHS)
	names := matchedLabels(n.VectorMatching, slices.Concat(left.sets, right.sets))
	if left.empty() || right.empty() || overlap(left.sets, right.sets, names...) {
		s.other(n, n.Op.String(), "")
		return
	}
	f.Text = "No series on the left of " + code(n.Op.String()) + " has a partner on the right."
	if max(left.series, right.series) > setsMax {
		f.Text = fmt.Sprintf("Among the first %d series of each side of %s, none has a partner.", setsMax, code(n.Op.String()))
	}
	differing := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return s.ended(ctx) || overlap(left.sets, right.sets, name)
	})
	if s.ended(ctx) {
		return
	}
	for _, name := range differing[:min(len(differing), listedMax)] {
		f.Text += difference(name, valuesOf(left.sets, name), valuesOf(right.sets, name))
	}
	if more := len(differing) - listedMax; more > 0 {
		f.Text += fmt.Sprintf(" They differ in %d more.", more)
	}
	pairsHosts := func(name string) bool {
		return namesHost(name) && len(valuesOf(left.sets, name)) > 0 && len(valuesOf(right.sets, name)) > 0
	}
	if len(differing) == 0 {
		f.Text += fmt.Sprintf(" Their labels differ in combination, as in %s and %s.",
			code(left.sets[0].MatchLabels(true, names...).String()), code(right.sets[0].MatchLabels(true, names...).String()))
	} else if !slices.ContainsFunc(differing, pairsHosts) {
		f.edits = s.joinEdits(n, differing)
		f.edits = append(f.edits, s.sumEdits(n, &n.RHS, lacking(left.sets, differing))...)
		f.edits = append(f.edits, s.sumEdits(n, &n.LHS, lacking(right.sets, differing))...)
	}
	s.add(f)
}

// matchedLabels returns the names by which an operator pairs these series.
func matchedLabels(m *parser.VectorMatching, sets []labels.Labels) []string {
	names := map[string]bool{}
	for _, set := range sets {
		set.Range(func(l labels.Label) { names[l.Name] = true })
	}
	if m.On { // A name that no series has, or that is repeated, tells none apart.
		return slices.DeleteFunc(slices.Clone(m.MatchingLabels), func(name string) bool {
			known := names[name]
			delete(names, name)
			return !known
		})
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(names)), func(name string) bool {
		return name == model.MetricNameLabel || slices.Contains(m.MatchingLabels, name)
	})
}

// overlap reports whether a series on the left equals one on the right in some labels.
func overlap(left, right []labels.Labels, names ...string) bool {
	signature := func(set labels.Labels) string {
		var b strings.Builder
		for _, name := range names {
			b.WriteString(set.Get(name))
			b.WriteByte(model.SeparatorByte)
		}
		return b.String()
	}
	seen := map[string]bool{}
	for _, set := range left {
		seen[signature(set)] = true
	}
	return slices.ContainsFunc(right, func(set labels.Labels) bool { return seen[signature(set)] })
}

func valuesOf(sets []labels.Labels, name string) []string {
	values := map[string]bool{}
	for _, set := range sets {
		if set.Has(name) {
			values[set.Get(name)] = true
		}
	}
	return slices.Sorted(maps.Keys(values))
}

func difference(name string, left, right []string) string {
	switch {
	case len(right) == 0:
		return " Only the left side has the label " + code(name) + "."
	case len(left) == 0:
		return " Only the right side has the label " + code(name) + "."
	}
	return fmt.Sprintf(" The label %s has %s on the left, but %s on the right.",
		code(name), some(left, strconv.Quote), some(right, strconv.Quote))
}

// joinEdits has an operator disregard labels: one to one if that works, and else with a group.
// A group pairs each part with the whole. That suits a share, a factor and a comparison, but no divisor or sum.
func (s *search) joinEdits(n *parser.BinaryExpr, differing []string) (edits []edit) {
	m := *n.VectorMatching
	text := "ignoring (%s)"
	if m.On {
		text = "on (%s)"
		differs := func(name string) bool { return slices.Contains(differing, name) }
		m.MatchingLabels = slices.DeleteFunc(slices.Clone(m.MatchingLabels), differs)
	} else {
		m.MatchingLabels = slices.Concat(m.MatchingLabels, differing)
	}
	text = fmt.Sprintf(text, strings.Join(m.MatchingLabels, ", "))
	add := func(card parser.VectorMatchCardinality, group string) {
		m.Card = card
		edits = append(edits, edit{text: "use " + code(text+group), query: with(s, n.VectorMatching, m)})
	}
	add(m.Card, "")
	if m.Card != parser.CardOneToOne {
		return edits
	}
	eachPart := n.Op == parser.MUL || n.Op.IsComparisonOperator()
	if eachPart || n.Op == parser.DIV {
		add(parser.CardManyToOne, " group_left")
	}
	if eachPart {
		add(parser.CardOneToMany, " group_right")
	}
	return edits
}

// lacking returns those names that none of the series has.
func lacking(sets []labels.Labels, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return len(valuesOf(sets, name)) > 0 })
}

// sumEdits adds up the series of a side over the labels that only this side has.
func (s *search) sumEdits(n *parser.BinaryExpr, side *parser.Expr, own []string) []edit {
	// Each bucket of a histogram contains those below it.
	if len(own) == 0 || slices.Contains(own, model.BucketLabel) || n.Op.IsSetOperator() || !counts(*side) {
		return nil
	}
	where := " on the left"
	if side == &n.RHS {
		where = " on the right"
	}
	text := "use " + code("sum without ("+strings.Join(own, ", ")+")") + where
	sum := &parser.AggregateExpr{Op: parser.SUM, Expr: *side, Grouping: own, Without: true}
	return []edit{{text: text, query: with(s, side, parser.Expr(sum))}}
}

// counts reports whether an expression surely counts something, so that the sum of its series has a meaning.
func counts(e parser.Expr) bool {
	switch n := e.(type) {
	case *parser.ParenExpr:
		return counts(n.Expr)
	case *parser.VectorSelector:
		return strings.HasSuffix(n.Name, "_total") || strings.HasSuffix(n.Name, "_count") || strings.HasSuffix(n.Name, "_sum")
	case *parser.Call:
		return slices.Contains([]string{"rate", "irate", "increase"}, n.Func.Name)
	case *parser.AggregateExpr:
		return n.Op == parser.COUNT || n.Op == parser.SUM && counts(n.Expr)
	}
	return false
}
