package metricsql

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	mql "github.com/VictoriaMetrics/metricsql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/metricsql/native"
)

func unsupported(name string) refusal { return refuse("the function %s is not supported", name) }

// arguments are those of one call. Their methods refuse a call that lacks what they ask for.
type arguments struct {
	function string
	all      []mql.Expr
}

func (a arguments) need(n int) {
	if len(a.all) != n {
		panic(refuse("%s is not supported with %d argument(s): give it %d", a.function, len(a.all), n))
	}
}

func (a arguments) at(i int) mql.Expr {
	if i >= len(a.all) {
		a.need(i + 1)
	}
	return a.all[i]
}

func (a arguments) only() mql.Expr {
	a.need(1)
	return a.all[0]
}

func (a arguments) text(i int) string {
	s, ok := a.at(i).(*mql.StringExpr)
	if !ok {
		panic(refuse("argument %d of %s must be a string", i+1, a.function))
	}
	return s.S
}

// renamed are the functions that have another name in PromQL.
var renamed = map[string]string{
	"rate_prometheus": "rate", "increase_prometheus": "increase", "delta_prometheus": "delta", "changes_prometheus": "changes",
	"tmin_over_time": "ts_of_min_over_time", "tmax_over_time": "ts_of_max_over_time",
	"tfirst_over_time": "ts_of_first_over_time", "tlast_over_time": "ts_of_last_over_time",
	"sort_by_label_numeric": "sort_by_label", "sort_by_label_numeric_desc": "sort_by_label_desc",
	"holt_winters": "double_exponential_smoothing",
}

func (g grid) call(name string, args []mql.Expr) value {
	a := arguments{name, args}
	if d, ok := definitions[name]; ok {
		return g.derive(d, a)
	}
	if f, ok := native.Find(name); ok {
		return g.window(f, rollupOf(a.only()))
	}
	switch name {
	case "", "union":
		return union(g.vectors(args))
	case "default_rollup":
		return g.lower(a.only())
	case "vector":
		q := g.lower(a.only())
		return value{text: q.vector(), bare: q.bare}
	case "step":
		a.need(0)
		g.differs = true
		return seconds(g.step)
	case "time":
		if g.ahead != 0 {
			return value{text: "(time() + " + seconds(g.ahead).text + ")", isScalar: true, bare: true}
		}
	case "now":
		if g.now.IsZero() {
			return g.call("time", args)
		}
		return seconds(g.now.UnixMilli())
	case "timezone_offset":
		return g.zoneOffset(a.text(0))
	case "timestamp":
		if rollupOf(a.only()).Window != nil {
			return g.call("tlast_over_time", args)
		}
	case "range_sum", "range_avg", "range_min", "range_max", "range_first", "range_last", "range_stddev", "range_stdvar":
		return value{text: g.overall(strings.TrimPrefix(name, "range_"), a.only())}
	case "range_quantile":
		a.need(2)
		if g.span == 0 {
			return g.lower(args[1])
		}
		return vectorf("quantile_over_time(%s, %s)", g.lower(args[0]).scalar(), g.all(args[1], noNaN))
	case "running_sum", "running_avg", "running_min", "running_max":
		return g.running(strings.TrimPrefix(name, "running_"), a.only())
	case "keep_last_value":
		return g.running("last", a.only())
	case "keep_next_value":
		return g.next(a.only())
	case "remove_resets":
		return g.withoutResets(a.only())
	case "histogram_quantiles", "quantiles_over_time":
		return g.quantiles(a, func(args []mql.Expr) value { return g.call(strings.Replace(name, "quantiles", "quantile", 1), args) })
	case "aggr_over_time":
		return g.severalRollups(a)
	case "label_set", "label_del", "label_keep", "label_copy", "label_move", "label_map", "label_match", "label_mismatch":
		return value{text: g.relabel(a)}
	}
	return g.common(a)
}

var (
	// makesNaN are the functions that give NaN for ordinary input, such as an idle histogram.
	makesNaN = []string{"histogram_quantile", "histogram_fraction", "histogram_avg", "ln", "log2", "log10", "sqrt"}
	// passesNaN are common functions that leave NaN as it is, so that it need not be removed before them.
	passesNaN = []string{"abs", "ceil", "floor", "round", "clamp", "clamp_min", "clamp_max"}
)

// common rewrites a function that PromQL has too. It gives each argument the type that PromQL needs.
func (g grid) common(a arguments) value {
	f := parser.Functions[cmp.Or(renamed[a.function], a.function)]
	if f == nil {
		panic(unsupported(a.function))
	}
	if f.Variadic == 0 {
		a.need(len(f.ArgTypes))
	}
	all, windowAt, bare := make([]string, len(a.all)), -1, f.Name != "absent"
	mayBeNaN := slices.Contains(makesNaN, f.Name)
	for i, e := range a.all {
		switch f.ArgTypes[min(i, len(f.ArgTypes)-1)] {
		case parser.ValueTypeScalar:
			all[i] = g.lower(e).scalar()
		case parser.ValueTypeString:
			all[i], bare = strconv.Quote(a.text(i)), false
		case parser.ValueTypeMatrix:
			windowAt = i
		default:
			q := g.lower(e)
			all[i], bare = q.vector(), bare && q.bare
			if q.mayBeNaN && slices.Contains(passesNaN, f.Name) {
				all[i], mayBeNaN = q.withNaN(), true
			}
		}
	}
	if windowAt < 0 {
		isScalar := f.ReturnType == parser.ValueTypeScalar
		return value{text: f.Name + "(" + strings.Join(all, ", ") + ")", isScalar: isScalar, bare: bare || isScalar, mayBeNaN: mayBeNaN}
	}
	return g.rollup(a.function, rollupOf(a.all[windowAt]), func(window string) string {
		all[windowAt] = window
		return f.Name + "(" + strings.Join(all, ", ") + ")"
	})
}

// quantiles calls one for each quantile, and labels the results.
func (g grid) quantiles(a arguments, one func([]mql.Expr) value) value {
	label, last := a.text(0), max(len(a.all)-1, 2)
	of := a.at(last)
	var all []string
	for _, e := range a.all[1:last] {
		all = append(all, g.charge(setLabel(one([]mql.Expr{e, of}).vector(), label, g.lower(e).scalar())))
	}
	return vectorf("(%s)", strings.Join(all, " or "))
}

func (g grid) severalRollups(a arguments) value {
	a.need(2)
	names := arguments{a.function, a.all[:1]}
	if list, ok := a.all[0].(*mql.FuncExpr); ok {
		names.all = list.Args
	}
	var all []string
	for i := range names.all {
		all = append(all, g.charge(setLabel(g.call(names.text(i), a.all[1:]).vector(), "rollup", names.text(i))))
	}
	return vectorf("(%s)", strings.Join(all, " or "))
}

func (g grid) relabel(a arguments) string {
	q := g.lower(a.at(0)).vector()
	switch a.function {
	case "label_keep":
		var names []string
		for i := 1; i < len(a.all); i++ {
			names = append(names, a.text(i))
		}
		return "max" + modifier("by", names) + " (" + q + ")"
	case "label_del":
		for i := 1; i < len(a.all); i++ {
			q = g.charge(setLabel(q, a.text(i), ""))
		}
	case "label_set":
		for i := 1; i < len(a.all); i += 2 {
			q = g.charge(setLabel(q, a.text(i), a.text(i+1)))
		}
	case "label_copy", "label_move":
		for i := 1; i < len(a.all); i += 2 {
			q = g.charge(fmt.Sprintf(`label_replace(%s, %q, "$1", %q, "(.+)")`, q, a.text(i+1), a.text(i)))
			if a.function == "label_move" && a.text(i) != a.text(i+1) {
				q = setLabel(q, a.text(i), "")
			}
		}
	case "label_map": // Each pair reads a copy of the label, so that no value is mapped twice.
		q = fmt.Sprintf(`label_join(%s, %q, "", %q)`, q, partLabel, a.text(1))
		for i := 2; i < len(a.all); i += 2 {
			to := strings.ReplaceAll(a.text(i+1), "$", "$$")
			q = g.charge(fmt.Sprintf(`label_replace(%s, %q, %q, %q, %q)`, q, a.text(1), to, partLabel, regexp.QuoteMeta(a.text(i))))
		}
		q = setLabel(q, partLabel, "")
	default: // A series that matches gets a label, which vector(0) lacks.
		a.need(3)
		op := map[string]string{"label_match": "unless", "label_mismatch": "and"}[a.function]
		q = fmt.Sprintf(`label_replace(%s, %q, "1", %q, %q) %s on (%[2]s) vector(0)`, q, partLabel, a.text(1), a.text(2), op)
		q = setLabel(q, partLabel, "")
	}
	return q
}

// partLabel keeps series apart within an expression. No result has it.
const partLabel = "__part__"

func setLabel(q, name, to string) string {
	return fmt.Sprintf(`label_replace(%s, %q, %q, "", "")`, q, name, strings.ReplaceAll(to, "$", "$$"))
}

// union differs from PromQL's `or` in that it keeps series that differ only in their metric name.
func union(all []string) value {
	if len(all) == 1 {
		return value{text: all[0]}
	}
	for i, q := range all {
		all[i] = fmt.Sprintf(`label_join(%s, %q, "", "__name__")`, q, partLabel)
	}
	return value{text: setLabel(strings.Join(all, " or "), partLabel, "")}
}

// metricOf returns the name that filters ask for, which the library puts first, or "".
func metricOf(filters []mql.LabelFilter) string {
	if len(filters) == 0 || filters[0].Label != "__name__" || filters[0].IsNegative {
		return ""
	}
	return filters[0].Value
}
