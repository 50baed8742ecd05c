package metricsql

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	mql "github.com/VictoriaMetrics/metricsql"

	"github.com/varve-db/varve/internal/metricsql/native"
)

// value is PromQL that can be an operand as it is.
type value struct {
	text     string
	isScalar bool
	// bare says that it has no labels. MetricsQL takes such a series for a number.
	bare bool
	// mayBeNaN marks a quotient or a quantile. In MetricsQL, NaN is no value.
	mayBeNaN bool
}

func vectorf(format string, args ...any) value { return value{text: fmt.Sprintf(format, args...)} }

func number(n float64) value {
	text := strconv.FormatFloat(n, 'g', -1, 64)
	switch {
	case math.IsNaN(n): // MetricsQL's word for no value
		return value{text: "(vector(0) > 0)", bare: true}
	case math.Signbit(n):
		text = "(" + text + ")"
	}
	return value{text: text, isScalar: true, bare: true}
}

// vector returns v for an operation that would take NaN for a value.
func (v value) vector() string {
	if v.mayBeNaN {
		return native.DropNaN + "(" + v.withNaN() + ")"
	}
	return v.withNaN()
}

func (v value) withNaN() string {
	if v.isScalar {
		return "vector(" + v.text + ")"
	}
	return v.text
}

func (v value) scalar() string {
	if v.isScalar {
		return v.text
	}
	return "scalar(" + v.text + ")"
}

// lower rewrites an expression.
func (g grid) lower(e mql.Expr) (v value) {
	switch e := e.(type) {
	case *mql.NumberExpr:
		v = number(e.N)
	case *mql.DurationExpr:
		v = seconds(g.duration(e))
	case *mql.StringExpr:
		v = number(math.NaN())
	case *mql.MetricExpr, *mql.RollupExpr:
		v = g.newest(rollupOf(e))
	case *mql.AggrFuncExpr:
		v = g.aggregate(e)
	case *mql.FuncExpr:
		if e.KeepMetricNames {
			v = g.callKeepingNames(e)
		} else {
			v = g.call(strings.ToLower(e.Name), e.Args)
		}
	case *mql.BinaryOpExpr:
		if e.KeepMetricNames {
			v = g.binaryKeepingNames(*e)
		} else {
			v = g.binary(e)
		}
	}
	g.charge(v.text)
	return v
}

// charge counts printed text against the limits, and returns it.
func (r *rewrite) charge(text string) string {
	if r.printed += len(text); len(text) > bytesMax || r.printed > workMax {
		panic(tooLarge)
	}
	return text
}

func modifier(op string, names []string) string {
	if op == "" {
		return ""
	}
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = strconv.Quote(name)
	}
	return " " + strings.ToLower(op) + " (" + strings.Join(quoted, ", ") + ")"
}

func (g grid) binary(e *mql.BinaryOpExpr) value {
	left, right := g.lower(e.Left), g.lower(e.Right)
	op, on := e.Op, modifier(e.GroupModifier.Op, e.GroupModifier.Args)
	bare := left.bare && right.bare
	switch op {
	case "default", "if", "ifnot":
		if right.bare && on == "" {
			on = " on ()"
		}
		if op == "default" {
			return g.fill(e.Left, left, right, on)
		}
		op = map[string]string{"if": "and", "ifnot": "unless"}[op]
		fallthrough
	case "and", "or", "unless":
		return value{text: fmt.Sprintf("(%s %s%s %s)", left.vector(), op, on, right.vector()), bare: bare}
	}
	list, isCall := e.Right.(*mql.FuncExpr)
	isList := isCall && (list.Name == "" || list.Name == "union")
	if isList && (op == "==" || op == "!=") {
		return g.among(left, op, list.Args)
	}
	// Other comparisons with NaN are false, and so remove it themselves.
	if (op == "!=" || e.Bool) && !left.isScalar {
		left.text = left.vector()
	}
	if e.Bool {
		op += " bool"
	} else if left.isScalar && right.isScalar && mql.IsBinaryOpCmp(op) {
		left = value{text: left.vector()}
	}
	switch {
	case left.isScalar || right.isScalar:
	case on != "" || left.bare == right.bare:
		op += on + joinOf(e)
	case right.bare:
		op, g.differs = op+" on () group_left ()", true
	default:
		op, g.differs = op+" on () group_right ()", true
	}
	if e.FillLeft != nil {
		op += fmt.Sprintf(" fill_left (%v)", e.FillLeft.N)
	}
	if e.FillRight != nil {
		op += fmt.Sprintf(" fill_right (%v)", e.FillRight.N)
	}
	divisor, isNumber := e.Right.(*mql.NumberExpr)
	mayDivideByZero := (e.Op == "/" || e.Op == "%") && (!isNumber || divisor.N == 0)
	return value{
		text: "(" + left.text + " " + op + " " + right.text + ")", isScalar: left.isScalar && right.isScalar, bare: bare,
		mayBeNaN: !mql.IsBinaryOpCmp(e.Op) && (mayDivideByZero || left.mayBeNaN || right.mayBeNaN),
	}
}

func joinOf(e *mql.BinaryOpExpr) string {
	if e.JoinModifierPrefix != nil || slices.Contains(e.JoinModifier.Args, "*") {
		panic(refuse("%s with * or prefix is not supported", e.JoinModifier.Op))
	}
	return modifier(e.JoinModifier.Op, slices.DeleteFunc(slices.Clone(e.JoinModifier.Args), func(name string) bool {
		return strings.EqualFold(e.GroupModifier.Op, "on") && slices.Contains(e.GroupModifier.Args, name) // PromQL refuses these.
	}))
}

// among rewrites q == (1, 2) and q != (1, 2).
func (g grid) among(q value, op string, list []mql.Expr) value {
	var all []string
	for _, e := range list {
		all = append(all, g.charge(q.vector()+" "+op+" "+g.lower(e).scalar()))
	}
	return vectorf("(%s)", strings.Join(all, map[string]string{"==": " or ", "!=": " and "}[op]))
}

// fill rewrites `left default right`. It fills each series that has a value at any step. Without any series, right stands alone.
func (g grid) fill(e mql.Expr, left, right value, on string) value {
	values := left.withNaN() + " * 1 >= -Inf" // without names and NaN
	if left.bare && right.bare {
		return value{text: "(" + values + " or " + right.vector() + ")", bare: true}
	}
	for b, ok := e.(*mql.BinaryOpExpr); ok && mql.IsBinaryOpCmp(b.Op); b, ok = e.(*mql.BinaryOpExpr) {
		e = b.Left // A comparison empties a series, but does not remove it.
		if _, ok := e.(*mql.NumberExpr); ok {
			e = b.Right
		}
	}
	if on != "" {
		on += " group_left ()"
	}
	seen := g.overall("present", e)
	filled := fmt.Sprintf("%s or %s *%s %s", values, seen, on, right.vector())
	if name := nameOf(e); name != "" {
		filled = setLabel(filled, "__name__", name)
	}
	return vectorf("(%s or %s unless on () %s)", filled, right.vector(), seen)
}

func (g grid) vectors(list []mql.Expr) (all []string) {
	for _, e := range list {
		all = append(all, g.lower(e).vector())
	}
	return all
}
