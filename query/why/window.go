package why

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"
)

var windows = []time.Duration{time.Minute, 5 * time.Minute, 15 * time.Minute, time.Hour, 6 * time.Hour, 24 * time.Hour}

// growWithWindow are the functions that answer another question in a longer window.
var growWithWindow = []string{"increase", "delta", "sum_over_time", "count_over_time", "changes", "resets"}

// window adds a finding whose edit is the shortest usual window that spans two intervals of the samples,
// so that every step has two of them. Failing that, it takes one that holds two samples.
func (s *search) window(ctx context.Context, place *parser.Expr, c scope, text string) {
	f := Finding{Kind: KindWindow, Expr: (*place).String(), Text: text}
	if name := c.function(); slices.Contains(growWithWindow, name) {
		f.Text += " The value of " + code(name) + " grows with its window."
	}
	for _, length := range windows {
		longer := lengthened(*place, length)
		if longer == nil {
			continue
		}
		samples := s.fullest(ctx, longer, c)
		if samples >= 3 || samples == 2 && f.edits == nil {
			f.edits = s.windowEdits(place, longer, c)
		}
		if samples >= 3 {
			break
		}
	}
	s.add(f)
}

// function names the call whose argument a window is. It is empty for a window that is the whole query.
func (c scope) function() string {
	if c.caller == nil {
		return ""
	}
	return (*c.caller).(*parser.Call).Func.Name // explain sets nothing else.
}

// windowEdits puts a longer window in a place, unless that would multiply the value.
func (s *search) windowEdits(place *parser.Expr, longer parser.Expr, c scope) []edit {
	brackets := code("[" + model.Duration(lengthOf(longer)).String() + "]")
	if !slices.Contains(growWithWindow, c.function()) {
		return []edit{{text: "use " + brackets, query: with(s, place, longer)}}
	}
	seconds := lengthOf(*place).Seconds()
	if c.function() != "increase" || seconds == 0 {
		return nil
	}
	// An increase is the rate times the window's length.
	rate := &parser.Call{Func: parser.Functions["rate"], Args: parser.Expressions{longer}}
	scaled := &parser.ParenExpr{Expr: &parser.BinaryExpr{Op: parser.MUL, LHS: rate, RHS: &parser.NumberLiteral{Val: seconds}}}
	text := "use the `rate` over " + brackets + ", times " + number(seconds)
	return []edit{{text: text, query: with(s, c.caller, parser.Expr(scaled))}}
}

// lengthOf returns the length of a window, or 0 if an expression computes it.
func lengthOf(window parser.Expr) time.Duration {
	switch n := window.(type) {
	case *parser.MatrixSelector:
		return n.Range
	case *parser.SubqueryExpr:
		return n.Range
	case *parser.ParenExpr:
		return lengthOf(n.Expr)
	}
	return 0
}

// lengthened returns a window with another length, or nil unless that is longer.
func lengthened(window parser.Expr, length time.Duration) parser.Expr {
	switch n := window.(type) {
	case *parser.MatrixSelector:
		if n.Range < length {
			return &parser.MatrixSelector{VectorSelector: n.VectorSelector, Range: length}
		}
	case *parser.SubqueryExpr:
		if n.Range < length {
			longer := *n
			longer.Range = length
			longer.RangeExpr = nil
			return &longer
		}
	case *parser.ParenExpr:
		return lengthened(n.Expr, length)
	}
	return nil
}
