package metricsql

import (
	"cmp"
	"fmt"
	"strings"

	mql "github.com/VictoriaMetrics/metricsql"
)

// definition gives a function by simpler ones, in MetricsQL. Each letter of parameters names an argument.
type definition struct{ parameters, body string }

// PromQL cannot filter the samples of a window. So a subquery cuts the window into slices, which mostly have one sample or none.
const (
	sliceMin  = 10_000 // milliseconds
	slicesMax = 100_000
)

// definitions may use these words if they have the window w:
//
//	SECONDS, SHIFT  its length, and its offset
//	BEFORE          the two hours before it
//	EACH            the subquery over its slices
//	SLICE, EARLIER  within EACH: the slice, and the time before the slice
var definitions = map[string]definition{
	"median_over_time":    {"w", `quantile_over_time(0.5, w)`},
	"range_over_time":     {"w", `max_over_time(w) - min_over_time(w)`},
	"sum2_over_time":      {"w", `count_over_time(w) * (stdvar_over_time(w) + avg_over_time(w) ^ 2)`},
	"zscore_over_time":    {"w", `(last_over_time(w) - avg_over_time(w)) / (stddev_over_time(w) > 0) or 0 * count_over_time(w)`},
	"rate_over_sum":       {"w", `sum_over_time(w) / SECONDS`},
	"decreases_over_time": {"w", `resets(w)`},
	"lag":                 {"w", `time() - SHIFT - tlast_over_time(w)`},
	"lifetime":            {"w", `tlast_over_time(w) - tfirst_over_time(w) > 0`},
	"scrape_interval":     {"w", `lifetime(w) / (count_over_time(w) - 1)`},

	"count_eq_over_time": {"wk", `sum_over_time((count_over_time(SLICE) * (SLICE == bool k))EACH)`},
	"count_ne_over_time": {"wk", `sum_over_time((count_over_time(SLICE) * (SLICE != bool k))EACH)`},
	"count_gt_over_time": {"wk", `sum_over_time((count_over_time(SLICE) * (SLICE > bool k))EACH)`},
	"count_le_over_time": {"wk", `sum_over_time((count_over_time(SLICE) * (SLICE <= bool k))EACH)`},
	"sum_eq_over_time":   {"wk", `sum_over_time((sum_over_time(SLICE) * (SLICE == bool k))EACH)`},
	"sum_gt_over_time":   {"wk", `sum_over_time((sum_over_time(SLICE) * (SLICE > bool k))EACH)`},
	"sum_le_over_time":   {"wk", `sum_over_time((sum_over_time(SLICE) * (SLICE <= bool k))EACH)`},
	"share_eq_over_time": {"wk", `avg_over_time((SLICE == bool k)EACH)`},
	"share_gt_over_time": {"wk", `avg_over_time((SLICE > bool k)EACH)`},
	"share_le_over_time": {"wk", `avg_over_time((SLICE <= bool k)EACH)`},
	"geomean_over_time":  {"w", `exp(avg_over_time(ln(SLICE)EACH))`},
	"ascent_over_time":   {"w", `sum_over_time(clamp_min(SLICE - EARLIER, 0)EACH)`},
	"descent_over_time":  {"w", `sum_over_time(clamp_min(EARLIER - SLICE, 0)EACH)`},
	"distinct_over_time": {"w", `count(count_over_time((count_values("__value__", SLICE) without (__name__))EACH)) without (__value__)`},
	"duration_over_time": {"wk", `sum_over_time(
		(tlast_over_time(SLICE) - tlast_over_time(EARLIER) if tfirst_over_time(SLICE) - tlast_over_time(EARLIER) <= k)EACH
	) or 0 * count_over_time(w)`},
	"tlast_change_over_time": {"w", `max_over_time((tlast_over_time(SLICE) if (SLICE != EARLIER or range_over_time(SLICE) > 0))EACH)
		or tfirst_over_time(w) unless BEFORE`},

	"drop_empty_series":   {"q", `q`},
	"histogram_share":     {"kq", `histogram_fraction(-Inf, k, q)`},
	"range_normalize":     {"q", `(q - range_min(q)) / (range_max(q) - range_min(q))`},
	"range_zscore":        {"q", `(q - range_avg(q)) / range_stddev(q)`},
	"range_mad":           {"q", `range_median(abs(q - range_median(q)))`},
	"range_trim_zscore":   {"kq", `q ifnot abs(range_zscore(q)) > abs(k)`},
	"range_trim_outliers": {"kq", `q ifnot abs(q - range_median(q)) > k * range_mad(q)`},
	"range_trim_spikes":   {"kq", `q <= range_quantile(1 - k / 2, q) >= range_quantile(k / 2, q)`},
	"interpolate": {"q", `WITH (t = 0 * q + time(), share = (time() - keep_last_value(t)) / (keep_next_value(t) - keep_last_value(t)))
		q + 0 >= -Inf or keep_last_value(q) + share * (keep_next_value(q) - keep_last_value(q))`},
}

// derive rewrites a call by its definition.
func (g grid) derive(d definition, a arguments) value {
	a.need(len(d.parameters))
	bound := map[string]mql.Expr{}
	for i, name := range d.parameters {
		bound[string(name)] = a.all[i]
	}
	if w := bound["w"]; w != nil {
		d.body = g.windowWords(rollupOf(w), d.body)
		bound["m"], bound["t"] = rollupOf(w).Expr, rollupOf(w).At
	}
	return g.lower(substitute(d.body, bound))
}

// windowWords fills the words of a window into a text, with m for the window's series and t for its @.
func (g grid) windowWords(r *mql.RollupExpr, text string) string {
	width, shift := cmp.Or(g.duration(r.Window), g.step), g.duration(r.Offset)
	slice, inner, at := min(width, sliceMin*(1+(width+g.span)/(sliceMin*slicesMax))), "", ""
	if selectorsOf(r) == nil {
		slice = cmp.Or(g.duration(r.Step), g.step)
		inner = fmt.Sprintf(":%dms", slice)
	}
	if r.At != nil {
		at = " @ (t)"
	}
	return strings.NewReplacer(
		"SECONDS", seconds(width).text, "SHIFT", seconds(shift).text,
		"BEFORE", fmt.Sprintf("(m[%dms%s] offset %dms%s)", max(newAfter, slice), inner, shift+width, at),
		"EACH", fmt.Sprintf("[%dms:%dms] offset %dms%s", width, slice, shift, at),
		"SLICE", fmt.Sprintf("m[%dms%s]", slice, inner),
		"EARLIER", fmt.Sprintf("(m[%dms%s] offset %dms)", max(newAfter, width), inner, slice),
	).Replace(text)
}

// substitute parses a text of this package, and puts expressions in the place of its metrics.
func substitute(text string, bound map[string]mql.Expr) mql.Expr {
	root, err := mql.Parse(text)
	if err != nil {
		panic(err)
	}
	// A template of the text may share its nodes, so all places are found before one changes.
	places := map[*mql.Expr]bool{&root: true}
	mql.VisitAll(root, func(e mql.Expr) {
		var list []mql.Expr
		switch e := e.(type) {
		case *mql.FuncExpr:
			list = e.Args
		case *mql.AggrFuncExpr:
			list = e.Args
		case *mql.BinaryOpExpr:
			places[&e.Left], places[&e.Right] = true, true
		case *mql.RollupExpr:
			places[&e.Expr], places[&e.At] = true, true
		}
		for i := range list {
			places[&list[i]] = true
		}
	})
	for place := range places {
		if m, ok := (*place).(*mql.MetricExpr); ok {
			*place = bound[metricOf(m.LabelFilterss[0])]
		}
	}
	return root
}
