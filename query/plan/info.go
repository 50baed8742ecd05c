package plan

import (
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

// infoSelector returns the selector of the info series of a call of info. The operator adds the
// instances and jobs that it finds in the first argument.
func infoSelector(e *parser.Call) *parser.VectorSelector {
	vs := &parser.VectorSelector{PosRange: e.PosRange}
	if len(e.Args) > 1 {
		vs.LabelMatchers = slices.Clone(e.Args[1].(*parser.VectorSelector).LabelMatchers)
	}
	named, positive := false, false
	for _, m := range vs.LabelMatchers {
		if m.Name == model.MetricNameLabel {
			named = true
			positive = positive || m.Type == labels.MatchEqual || m.Type == labels.MatchRegexp
		}
	}
	switch {
	case !named:
		vs.Name = "target_info"
		vs.LabelMatchers = append(vs.LabelMatchers, labels.MustNewMatcher(labels.MatchEqual, model.MetricNameLabel, vs.Name))
	case !positive:
		vs.LabelMatchers = append(vs.LabelMatchers, labels.MustNewMatcher(labels.MatchRegexp, model.MetricNameLabel, ".+_info"))
	}
	if m, ok := commonModifiers(e.Args[0], modifiers{}); ok {
		vs.Timestamp = m.timestamp
		vs.OriginalOffset = m.offset
	}
	return vs
}

// modifiers are the @ and the offset of a selector, with those of the subqueries around it.
type modifiers struct {
	timestamp *int64
	offset    time.Duration
}

// commonModifiers returns those of the selectors from which the series of expr come. It fails if they
// look at different times, or if some series come from no selector.
func commonModifiers(expr parser.Expr, outer modifiers) (common modifiers, found bool) {
	operands := parser.Children(expr)
	switch e := expr.(type) {
	case *parser.VectorSelector:
		return outer.around(e.Timestamp, e.OriginalOffset), true
	case *parser.SubqueryExpr:
		outer = outer.around(e.Timestamp, e.OriginalOffset)
	case *parser.Call:
		if e.Func.Name == "info" {
			operands = operands[:1]
		}
	}
	for _, node := range operands {
		operand := node.(parser.Expr)
		if kind := operand.Type(); kind != parser.ValueTypeVector && kind != parser.ValueTypeMatrix {
			continue
		}
		m, ok := commonModifiers(operand, outer)
		if !ok || found && !m.equal(common) {
			return modifiers{}, false
		}
		common = m
		found = true
	}
	return common, found
}

// around returns the modifiers of an expression inside of m. Its own @ makes m void.
func (m modifiers) around(timestamp *int64, offset time.Duration) modifiers {
	if timestamp != nil {
		return modifiers{timestamp, offset}
	}
	return modifiers{m.timestamp, m.offset + offset}
}

func (m modifiers) equal(o modifiers) bool {
	if m.timestamp == nil || o.timestamp == nil {
		return m.timestamp == o.timestamp && m.offset.Milliseconds() == o.offset.Milliseconds()
	}
	return *m.timestamp-m.offset.Milliseconds() == *o.timestamp-o.offset.Milliseconds()
}
