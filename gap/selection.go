package gap

import (
	"cmp"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

// Selection is what one selector of a read asks for.
type Selection struct {
	Min, Max int64
	Matchers []*labels.Matcher
}

// Meets reports whether a selection may lack samples of g. Only an equality, or a list of names, that fails
// a matcher of the other side excludes a gap.
func (g *Gap) Meets(s Selection) bool {
	return !g.Latent && s.Min <= g.Max && g.Min <= s.Max && !slices.ContainsFunc(s.Matchers, func(m *labels.Matcher) bool {
		if m.Type == labels.MatchEqual {
			return !g.Allows(m.Name, m.Value)
		}
		return m.Name == "__name__" && len(g.Names) > 0 && !slices.ContainsFunc(g.Names, m.Matches) ||
			slices.ContainsFunc(g.Matchers, func(own *labels.Matcher) bool {
				return own.Type == labels.MatchEqual && own.Name == m.Name && !m.Matches(own.Value)
			})
	})
}

// Selections returns what an expression reads when it is evaluated from start to end. A duration that is
// yet to be computed may reach any time.
func Selections(expr parser.Expr, start, end time.Time, lookback time.Duration) []Selection {
	w := walk{whole: Selection{Min: start.UnixMilli(), Max: end.UnixMilli()}, lookback: lookback}
	w.visit(expr, w.whole)
	return w.found
}

type walk struct {
	whole    Selection
	lookback time.Duration
	found    []Selection
}

// visit adds the selections of a node that is evaluated at some times.
func (w *walk) visit(node parser.Node, at Selection) {
	switch n := node.(type) {
	case *parser.VectorSelector:
		w.add(n, at, 0, nil)
		return
	case *parser.MatrixSelector:
		if v, ok := n.VectorSelector.(*parser.VectorSelector); ok {
			w.add(v, at, n.Range, n.RangeExpr)
			return
		}
	case *parser.SubqueryExpr:
		at = w.pinned(at, n.Timestamp, n.StartOrEnd).back(n.OriginalOffset, n.OriginalOffset, n.OriginalOffsetExpr)
		at = at.back(n.Range, 0, n.RangeExpr)
	}
	first := len(w.found)
	for child := range parser.ChildrenIter(node) {
		w.visit(child, at)
	}
	if call, ok := node.(*parser.Call); ok && call.Func.Name == "info" { // It reads series that no selector names.
		for i := first; i < len(w.found); i++ {
			w.found[i] = Selection{Min: w.found[i].Min - w.lookback.Milliseconds(), Max: w.found[i].Max}
		}
		w.add(&parser.VectorSelector{}, at, 0, nil) // It looks there unless all its series share their modifiers.
	}
}

func (w *walk) add(v *parser.VectorSelector, at Selection, width time.Duration, computed *parser.DurationExpr) {
	at = w.pinned(at, v.Timestamp, v.StartOrEnd).back(v.OriginalOffset, v.OriginalOffset, v.OriginalOffsetExpr)
	if computed == nil {
		width = cmp.Or(width, w.lookback)
	}
	at = at.back(width, 0, computed)
	at.Min++ // A range is open on the left.
	if v.Anchored || v.Smoothed {
		at = at.back(w.lookback, -w.lookback, nil)
	}
	at.Matchers = v.LabelMatchers
	w.found = append(w.found, at)
}

// pinned applies the modifier @.
func (w *walk) pinned(at Selection, stamp *int64, bound parser.ItemType) Selection {
	switch {
	case bound == parser.START:
		stamp = &w.whole.Min
	case bound == parser.END:
		stamp = &w.whole.Max
	case stamp == nil:
		return at
	}
	fixed := min(max(*stamp, Earliest), Open)
	return Selection{Min: fixed, Max: fixed}
}

// back moves the first and the last time back.
func (s Selection) back(first, last time.Duration, computed *parser.DurationExpr) Selection {
	if computed != nil && first == 0 {
		return Selection{Min: Earliest, Max: Open}
	}
	return Selection{Min: s.Min - first.Milliseconds(), Max: s.Max - last.Milliseconds()}
}
