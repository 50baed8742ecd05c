package metricsql

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	mql "github.com/VictoriaMetrics/metricsql"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"
)

func seconds(ms int64) value { return number(float64(ms) / 1000) }

func bounded(ms int64) int64 {
	if most := int64(math.MaxInt64 / time.Millisecond); ms > most || ms < -most {
		panic(refusal("a duration exceeds 292 years"))
	}
	return ms
}

func (g grid) duration(d *mql.DurationExpr) int64 { return bounded(d.Duration(g.step)) }

func durationText(ms int64) string {
	return model.Duration(time.Duration(bounded(ms)) * time.Millisecond).String()
}

func offset(ms int64) string {
	if ms == 0 {
		return ""
	}
	return " offset " + durationText(ms)
}

func rollupOf(e mql.Expr) *mql.RollupExpr {
	if r, ok := e.(*mql.RollupExpr); ok {
		return r
	}
	return &mql.RollupExpr{Expr: e}
}

// selectorsOf returns a selector for each alternative of m{a="1" or b="2"}, and none for a subquery.
func selectorsOf(r *mql.RollupExpr) (all []string) {
	m, ok := r.Expr.(*mql.MetricExpr)
	if !ok || r.ForSubquery() {
		return nil
	}
	if len(m.LabelFilterss) == 0 {
		panic(refusal("the selector {} is not supported"))
	}
	for _, filters := range m.LabelFilterss {
		all = append(all, selector(filters))
	}
	return all
}

func selector(filters []mql.LabelFilter) string {
	var matchers []string
	names := 0
	for _, f := range filters {
		op := "="
		if f.IsNegative {
			op = "!="
			if rest, ok := strings.CutPrefix(f.Value, patternMark); ok && (strings.HasPrefix(rest, "=~") || strings.HasPrefix(rest, "!~")) {
				op, f.Value = rest[:2], rest[2:]
			}
		}
		switch f.Label {
		case "__graphite__":
			panic(refusal("the filter __graphite__ is not supported"))
		case "__name__":
			names++
		}
		matchers = append(matchers, strconv.Quote(f.Label)+op+strconv.Quote(f.Value))
	}
	if name := metricOf(filters); names == 1 && isIdentifier(name) {
		return name + "{" + strings.Join(matchers[1:], ", ") + "}"
	}
	return "{" + strings.Join(matchers, ", ") + "}"
}

func isIdentifier(name string) bool {
	var item parser.Item
	parser.Lex(name).NextItem(&item)
	return item.Val == name && (item.Typ == parser.IDENTIFIER || item.Typ == parser.METRIC_IDENTIFIER)
}

// modifiers prints @ and offset, for a time that is earlier by some milliseconds.
func (g grid) modifiers(r *mql.RollupExpr, earlier int64) string {
	earlier += g.duration(r.Offset)
	switch at := r.At.(type) {
	case nil:
		return offset(earlier - g.ahead)
	case *mql.NumberExpr:
		return fmt.Sprintf(" @ %.3f%s", at.N, offset(earlier))
	case *mql.FuncExpr:
		if at.Name == "start" || at.Name == "end" {
			return " @ " + at.Name + "()" + offset(earlier)
		}
	case *mql.BinaryOpExpr:
		if d, ok := at.Right.(*mql.DurationExpr); ok && at.Op == "-" {
			return g.modifiers(&mql.RollupExpr{At: at.Left}, earlier+g.duration(d))
		}
	}
	panic(refusal("@ is supported only with a number, start() or end(), less a duration"))
}

// newest rewrites a selector or a window that no function reads.
func (g grid) newest(r *mql.RollupExpr) value {
	all := selectorsOf(r)
	if r.Window != nil || all == nil {
		return g.rollup("last_over_time", r, func(window string) string { return "last_over_time(" + window + ")" })
	}
	for i := range all {
		all[i] += g.modifiers(r, 0)
	}
	return union(all)
}

// rollup rewrites the function name over a window. apply prints the call for a range of PromQL.
func (g grid) rollup(name string, r *mql.RollupExpr, apply func(window string) string) value {
	width := cmp.Or(g.duration(r.Window), g.step)
	all := selectorsOf(r)
	if all == nil || len(all) > 1 && name == "absent_over_time" {
		return g.subquery(name, r, width, apply)
	}
	when := g.modifiers(r, 0)
	for i, m := range all {
		plain := m + "[" + durationText(width) + "]" + when
		all[i] = apply(plain)
		if r.Window == nil && name == "deriv" { // A step may have only one sample.
			wide := m + "[" + durationText(width+max(g.step, defaultStep.Milliseconds())) + "]"
			all[i] = "(" + all[i] + " or " + apply(wide+when) + " and " + m + when + ")"
		}
		if name == "deriv" && g.span == 0 { // One sample has a slope of 0. In a graph, `or` would hold all rows.
			all[i], g.differs = "("+all[i]+" or 0 * count_over_time("+plain+"))", true
		}
		g.charge(all[i])
	}
	return union(all)
}

// inner returns the grid of a subquery whose windows have a width.
func (g grid) inner(r *mql.RollupExpr, width int64) grid {
	in := grid{rewrite: g.rewrite, step: cmp.Or(g.duration(r.Step), g.step), back: g.back + g.duration(r.Offset) - g.ahead}
	in.span = g.span + width + in.step + defaultStep.Milliseconds() // VictoriaMetrics begins a subquery that early.
	return in
}

func (g grid) subquery(name string, r *mql.RollupExpr, width int64, apply func(string) string) value {
	step := cmp.Or(g.duration(r.Step), g.step)
	g.differs = g.differs || r.Step == nil
	if r.Window == nil {
		width = max(width, step)
	}
	if name == "deriv" && r.Window == nil {
		width += step // with the point before the window
	}
	q := g.inner(r, width).lower(r.Expr)
	text := fmt.Sprintf("(%s)[%s:%s]%s", q.vector(), durationText(width), durationText(step), g.modifiers(r, 0))
	return value{text: apply(text), bare: q.bare}
}

// atSteps rewrites e for a subquery. PromQL evaluates that at multiples of the step, so selectors look ahead to the grid's own steps.
func (g grid) atSteps(e mql.Expr) string {
	g.ahead += g.phase
	g.back += g.phase
	g.phase = 0
	return g.lower(e).withNaN()
}

// begun is the condition that leaves out the times before the grid.
func (g grid) begun() string {
	return " and on () vector(time()) > end() - " + seconds(g.back+g.span+g.phase+g.step/2).text
}

// all returns a range that has the values of e at all of several steps. condition follows the expression.
func (g grid) all(e mql.Expr, condition string) string {
	q, width := g.atSteps(e)+condition, g.span+g.step
	// Prometheus misplaces an @ inside a subquery with @ that starts with its parent. So each level starts at another time.
	if n := strings.Count(q, " @ "); n > 0 {
		q, width = q+g.begun(), width+int64(n)*g.step
	}
	return fmt.Sprintf("(%s)[%s:%s] @ end()%s", q, durationText(width), durationText(g.step), offset(g.back))
}

// noNaN is the condition that leaves out what MetricsQL takes for no value.
const noNaN = " >= -Inf"

// overall returns one value for each series, such as the max of all steps.
func (g grid) overall(f string, e mql.Expr) string {
	switch {
	case g.span == 0 && f == "present":
		return "(" + g.lower(e).withNaN() + " ^ 0)"
	case g.span == 0 && (f == "stddev" || f == "stdvar"):
		return "(abs(" + g.lower(e).vector() + noNaN + ") * 0)"
	case g.span == 0:
		return "(" + g.lower(e).vector() + noNaN + ")"
	case f == "present":
		return "present_over_time(" + g.all(e, "") + ")"
	case f == "median":
		return "quantile_over_time(0.5, " + g.all(e, noNaN) + ")"
	}
	return f + "_over_time(" + g.all(e, noNaN) + ")"
}

// running is overall for the steps so far.
func (g grid) running(f string, e mql.Expr) value {
	if g.span == 0 {
		return value{text: g.overall(f, e)}
	}
	return vectorf("%s_over_time((%s)[%s:%s])", f, g.atSteps(e)+noNaN+g.begun(), durationText(g.span+g.step), durationText(g.step))
}

// next is the first value of e from each step up to the last one.
func (g grid) next(e mql.Expr) value {
	if g.span == 0 {
		return value{text: g.overall("first", e)}
	}
	q := g.atSteps(e) + noNaN + " and on () vector(time()) < end() - " + seconds(g.back+g.phase-g.step/2).text
	return vectorf("first_over_time((%s)[%s:%s]%s)", q, durationText(g.span+g.step), durationText(g.step), offset(-g.span))
}

// withoutResets adds to e what its resets have taken. As in VictoriaMetrics, a fall by less than an eighth takes only that fall.
func (g grid) withoutResets(e mql.Expr) value {
	if g.span == 0 {
		return g.lower(e)
	}
	q, steps := "("+g.atSteps(e)+noNaN+g.begun()+")", "["+durationText(g.span+g.step)+":"+durationText(g.step)+"]"
	before := "last_over_time(" + q + steps + offset(g.step) + ")"
	taken := fmt.Sprintf("%[1]s - (%[2]s < %[1]s) * (8 * %[2]s > bool 7 * %[1]s) or 0 * %[2]s", before, q)
	return vectorf("(%s + sum_over_time((%s)%s))", g.lower(e).vector(), taken, steps)
}
