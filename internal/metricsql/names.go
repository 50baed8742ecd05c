package metricsql

import (
	"fmt"
	"slices"
	"strings"

	mql "github.com/VictoriaMetrics/metricsql"

	"github.com/varve-db/varve/internal/metricsql/native"
)

// keptLabel carries the metric name through a function or an operator that drops it.
const keptLabel = "__kept__"

func carryName(q string) string {
	return fmt.Sprintf(`label_join(%s, %q, "", "__name__")`, q, keptLabel)
}

func restoreName(v value) value {
	return value{text: setLabel(fmt.Sprintf(`label_join(%s, "__name__", "", %q)`, v.vector(), keptLabel), keptLabel, "")}
}

func isSeries(e mql.Expr) bool {
	switch e.(type) {
	case *mql.NumberExpr, *mql.StringExpr, *mql.DurationExpr:
		return false
	}
	return true
}

// nameOf returns the metric name of the first operand that is a series, if the text tells it.
func nameOf(operands ...mql.Expr) string {
	i := slices.IndexFunc(operands, isSeries)
	if i < 0 {
		return ""
	}
	switch e := rollupOf(operands[i]).Expr.(type) {
	case *mql.MetricExpr:
		if len(e.LabelFilterss) == 1 {
			return metricOf(e.LabelFilterss[0])
		}
	case *mql.FuncExpr:
		if e.KeepMetricNames {
			return nameOf(e.Args...)
		}
	}
	return ""
}

// callKeepingNames rewrites a call with keep_metric_names. Only a subquery can change the labels within a window.
func (g grid) callKeepingNames(e *mql.FuncExpr) value {
	function, args := strings.ToLower(e.Name), slices.Clone(e.Args)
	i := slices.IndexFunc(args, isSeries)
	if name := nameOf(args...); name != "" || i < 0 {
		return value{text: setLabel(g.call(function, args).vector(), "__name__", name)}
	}
	text, m := carryName("m"), args[i]
	if mql.IsRollupFunc(function) {
		f, isNative := native.Find(function)
		takesRepeats := isNative && f.Form != native.LastSlope && f.Form != native.LastChange
		if !takesRepeats { // The others must see each sample once.
			text = carryName("SLICE")
		}
		text, m = g.windowWords(rollupOf(m), text+"EACH"), rollupOf(m).Expr
	}
	args[i] = substitute(text, map[string]mql.Expr{"m": m, "t": rollupOf(args[i]).At})
	return restoreName(g.call(function, args))
}

// binaryKeepingNames rewrites an operator with keep_metric_names.
func (g grid) binaryKeepingNames(e mql.BinaryOpExpr) value {
	if name := nameOf(e.Left, e.Right); name != "" {
		return value{text: setLabel(g.binary(&e).vector(), "__name__", name)}
	}
	side := &e.Left
	if !isSeries(e.Left) {
		side = &e.Right
	} else if isSeries(e.Right) {
		panic(refusal("keep_metric_names between two series is supported only for a selector with one metric name"))
	}
	*side = substitute(carryName("m"), map[string]mql.Expr{"m": *side})
	return restoreName(g.binary(&e))
}
