package readable

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"
)

// quantity is what an expression measures. The zero value is unknown.
type quantity struct {
	base     string // bytes, seconds, ratio, timestamp or count
	rates    int    // how often it was divided by time
	observed string // the base of a histogram's buckets
}

var (
	timestampName = regexp.MustCompile(`(^|_)(timestamp|time|created|date|expiry|expiration|not_after|not_before)_seconds$`)
	keepsUnit     = regexp.MustCompile(`^(abs|ceil|floor|round|clamp.*|sort.*|label_.*|scalar|vector|increase|i?delta|predict_linear|` +
		`histogram_sum|(avg|min|max|sum|first|last|stddev)_over_time)$`)
)

// UnitOf derives the unit of a query's values from the names of its metrics. A selector
// without a name stands for metric. Whatever is not certain is Plain.
func UnitOf(query, metric string) Unit {
	e, err := parser.NewParser(parser.Options{EnableExperimentalFunctions: true}).ParseExpr(query)
	if err != nil {
		return Plain
	}
	q := derive(e, metric)
	switch q.rates {
	case 0:
		return map[string]Unit{"bytes": Bytes, "seconds": Seconds, "ratio": Ratio, "timestamp": Timestamp}[q.base]
	case 1:
		return map[string]Unit{"bytes": BytesPerSecond, "count": PerSecond}[q.base]
	}
	return Plain
}

func derive(e parser.Expr, metric string) quantity {
	switch e := e.(type) {
	case *parser.VectorSelector:
		return named(cmp.Or(e.Name, metric))
	case *parser.MatrixSelector:
		return derive(e.VectorSelector, metric)
	case *parser.SubqueryExpr:
		return derive(e.Expr, metric)
	case *parser.ParenExpr:
		return derive(e.Expr, metric)
	case *parser.UnaryExpr:
		return derive(e.Expr, metric)
	case *parser.Call:
		return called(e, metric)
	case *parser.BinaryExpr:
		return combined(e, metric)
	case *parser.AggregateExpr:
		switch e.Op {
		case parser.SUM, parser.AVG, parser.MIN, parser.MAX, parser.QUANTILE, parser.STDDEV, parser.TOPK, parser.BOTTOMK:
			return derive(e.Expr, metric)
		}
	}
	return quantity{}
}

// named reads the unit from a metric's name. A recording rule may have changed it in any way.
func named(metric string) quantity {
	stem, kind := metric, ""
	for _, suffix := range []string{"_total", "_sum", "_count", "_bucket"} {
		if rest, ok := strings.CutSuffix(metric, suffix); ok {
			stem, kind = rest, suffix
		}
	}
	base := stem[strings.LastIndexByte(stem, '_')+1:]
	if base != "bytes" && base != "seconds" && base != "ratio" {
		base = ""
	}
	switch {
	case strings.Contains(metric, ":"):
		return quantity{}
	case kind == "_count" || kind == "_bucket" || kind == "_total" && base == "":
		return quantity{base: "count", observed: base}
	case kind == "" && timestampName.MatchString(metric):
		return quantity{base: "timestamp"}
	}
	return quantity{base: base, observed: base}
}

func called(e *parser.Call, metric string) quantity {
	switch name := e.Func.Name; {
	case name == "time" || name == "timestamp":
		return quantity{base: "timestamp"}
	case name == "rate" || name == "irate" || name == "deriv":
		q := derive(e.Args[0], metric)
		q.rates++
		return q
	case name == "histogram_quantile" || name == "histogram_avg":
		return quantity{base: derive(e.Args[len(e.Args)-1], metric).observed}
	case name == "histogram_count":
		return quantity{base: "count", rates: derive(e.Args[0], metric).rates}
	case name == "quantile_over_time":
		return derive(e.Args[1], metric)
	case keepsUnit.MatchString(name):
		return derive(e.Args[0], metric)
	}
	return quantity{}
}

// combined gives a product no unit, nor a quotient by a number: they often convert units.
func combined(e *parser.BinaryExpr, metric string) quantity {
	left, right := derive(e.LHS, metric), derive(e.RHS, metric)
	_, leftNumber := e.LHS.(*parser.NumberLiteral)
	_, rightNumber := e.RHS.(*parser.NumberLiteral)
	alike := left.base == right.base && left.rates == right.rates
	measured := left.base == "bytes" || left.base == "seconds"
	additive := e.Op == parser.ADD || e.Op == parser.SUB || e.Op == parser.LOR
	filters := e.Op.IsComparisonOperator() && !e.ReturnBool || e.Op == parser.LAND || e.Op == parser.LUNLESS
	switch {
	case e.Op == parser.SUB && alike && left.base == "timestamp":
		return quantity{base: "seconds", rates: left.rates}
	case (additive || filters) && leftNumber:
		return right
	case filters || additive && (alike || rightNumber):
		return left
	case e.Op == parser.DIV && measured && alike:
		return quantity{base: "ratio"}
	case e.Op == parser.DIV && measured && right.base == "count" && left.rates == right.rates:
		return quantity{base: left.base}
	}
	return quantity{}
}
