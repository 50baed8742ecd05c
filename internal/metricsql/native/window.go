package native

import (
	"fmt"
	"math"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"
)

const prefix = "metricsql_"

// DropNaN is the function that removes NaN from a vector. Unlike a comparison, it keeps native histograms.
const DropNaN = prefix + "drop_nan"

// Form is what a function makes of a window.
type Form int

// The forms.
const (
	Change     Form = iota // since the sample before the window
	Slope                  // that change, for each second between the two samples
	LastSlope              // between the last two samples
	Area                   // where each value holds until the next sample
	LastChange             // between the last two samples
	Count                  // of the samples that move from the one before
)

// Function is one meaning of the window function.
type Function struct {
	Name string // in MetricsQL
	Form Form
	// Counter says that values only fall by resets.
	Counter bool
	// Falls and Rises say which moves the form Count counts.
	Falls, Rises bool
	// FromZero says that the first value of a series is a change, however large it is.
	FromZero bool
	// PromQL is the function that evaluates native histograms, or "" if they are ignored.
	PromQL string
}

var functions = []Function{
	{Name: "rate", Form: Slope, Counter: true, PromQL: "rate"},
	{Name: "irate", Form: LastSlope, Counter: true, PromQL: "irate"},
	{Name: "increase", Form: Change, Counter: true, PromQL: "increase"},
	{Name: "increase_pure", Form: Change, Counter: true, PromQL: "increase", FromZero: true},
	{Name: "delta", Form: Change, PromQL: "delta"},
	{Name: "deriv_fast", Form: Slope},
	{Name: "ideriv", Form: LastSlope},
	{Name: "integrate", Form: Area},
	{Name: "idelta", Form: LastChange, PromQL: "idelta"},
	{Name: "changes", Form: Count, Falls: true, Rises: true, PromQL: "changes", FromZero: true},
	{Name: "resets", Form: Count, Falls: true, PromQL: "resets"},
	{Name: "increases_over_time", Form: Count, Rises: true},
}

// Find returns the function that has a name in MetricsQL.
func Find(name string) (Function, bool) {
	for _, f := range functions {
		if f.Name == name {
			return f, true
		}
	}
	return Function{}, false
}

// Window is a call of the window function. Its range has three parts, in milliseconds:
//
//	           opens       closes
//	(--Before--](--Width--](--Ahead--]
type Window struct {
	Function
	Before, Width, Ahead int64
	// Near is how long before the window a sample still joins it. If it is 0, the interval of the samples decides.
	Near int64
	// Widens says that the window is at least a little longer than that interval.
	Widens bool
}

// windowNumbers is how many numbers follow the range of a call: Width, Ahead and Near in seconds, and Widens as 0 or 1.
const windowNumbers = 4

// Range returns the length of all that a step reads.
func (w *Window) Range() int64 { return w.Before + w.Width + w.Ahead }

// Text prints the call for a range vector that is as long as Range, and ends Ahead after the window.
func (w *Window) Text(rangeVector string) string {
	widens := 0
	if w.Widens {
		widens = 1
	}
	return fmt.Sprintf("%s%s(%s, %v, %v, %v, %d)", prefix, w.Name, rangeVector, seconds(w.Width), seconds(w.Ahead), seconds(w.Near), widens)
}

func seconds(ms int64) float64 { return float64(ms) / 1000 }

// Is reports whether a call is of a function of this package.
func Is(call *parser.Call) bool { return strings.HasPrefix(call.Func.Name, prefix) }

// IsCalledIn reports whether a query may call a function of this package.
func IsCalledIn(query string) bool { return strings.Contains(query, prefix) }

// Name returns the name that the user wrote, such as rate for both rate and metricsql_rate.
func Name(call *parser.Call) string { return strings.TrimPrefix(call.Func.Name, prefix) }

// WindowOf returns nil unless call is a valid call of the window function.
func WindowOf(call *parser.Call) *Window {
	if !Is(call) {
		return nil
	}
	f, known := Find(Name(call))
	if w, valid := f.window(call.Args); known && valid {
		return &w
	}
	return nil
}

// window reads the arguments of a call.
func (f *Function) window(args parser.Expressions) (w Window, valid bool) {
	if len(args) != 1+windowNumbers {
		return w, false
	}
	var ms [windowNumbers]int64
	for i, arg := range args[1:] {
		n, ok := unwrapped(arg).(*parser.NumberLiteral)
		if isDuration := ok && n.Val >= 0 && n.Val <= math.MaxInt64/1e9; !isDuration {
			return w, false
		}
		ms[i] = int64(math.Round(n.Val * 1000))
	}
	w = Window{Function: *f, Width: ms[0], Ahead: ms[1], Near: ms[2], Widens: ms[3] != 0}
	w.Before = lengthOf(args[0]) - w.Width - w.Ahead
	return w, w.Width > 0 && w.Before >= 0
}

// lengthOf returns the length of a range vector, or 0 if it is computed or has a modifier that widens it.
func lengthOf(e parser.Expr) int64 {
	switch e := unwrapped(e).(type) {
	case *parser.SubqueryExpr:
		return e.Range.Milliseconds()
	case *parser.MatrixSelector:
		if vs, ok := e.VectorSelector.(*parser.VectorSelector); ok && !vs.Anchored && !vs.Smoothed {
			return e.Range.Milliseconds()
		}
	}
	return 0
}

func unwrapped(e parser.Expr) parser.Expr {
	if once, ok := e.(*parser.StepInvariantExpr); ok {
		return once.Expr
	}
	return e
}
