package metricsql

import (
	"cmp"
	"fmt"

	mql "github.com/VictoriaMetrics/metricsql"

	"github.com/varve-db/varve/internal/metricsql/native"
)

// In a graph, VictoriaMetrics finds the samples around a window anywhere within the query's range. A step that
// is cached must not depend on where that range lies, so it looks within a margin. Times are milliseconds.
const (
	marginSteps = 20
	marginMax   = 3600_000
	// longGraph is the range from which on a margin of marginMax adds little to the cost.
	longGraph = 2 * 3600_000
	// pauseMax is the longest pause that a shorter graph spans.
	pauseMax = 15 * 60_000
	// newAfter is the pause after which a series counts as new, where a wrong guess would add its whole value.
	newAfter = 2 * 3600_000
)

// window rewrites a call of the window function.
func (g grid) window(f native.Function, r *mql.RollupExpr) value {
	g.differs = true
	w := native.Window{Function: f, Width: cmp.Or(g.duration(r.Window), g.step)}
	w.Widens = g.duration(r.Window) == 0 && g.span > 0 && (f.Form == native.Slope || f.Form == native.LastSlope)
	all := selectorsOf(r)
	if all == nil {
		return g.windowOfSubquery(w, r)
	}
	g.setMargins(&w, 0)
	for i, m := range all {
		all[i] = g.charge(w.Text(m + "[" + durationText(w.Range()) + "]" + g.modifiers(r, -w.Ahead)))
	}
	return union(all)
}

func (g grid) windowOfSubquery(w native.Window, r *mql.RollupExpr) value {
	in := g.inner(r, w.Width)
	g.setMargins(&w, in.step)
	if w.Form == native.Area { // Its last point holds until the window's end, also in an instant query.
		w.Near = 0
	}
	q := in.lower(r.Expr)
	text := fmt.Sprintf("(%s)[%s:%s]%s", q.withNaN(), durationText(w.Range()), durationText(in.step), g.modifiers(r, -w.Ahead))
	return value{text: w.Text(text), bare: q.bare}
}

// setMargins says how far a step looks around its window. innerStep is that of a subquery, or 0.
func (g grid) setMargins(w *native.Window, innerStep int64) {
	if g.span == 0 {
		w.Before, w.Near = g.lookback+max(g.step-w.Width, 0)+2*innerStep, g.step
		if g.lookback > defaultStep.Milliseconds() { // The user has said that samples are sparse.
			w.Near = max(g.step, g.lookback)
		}
	} else {
		// A window is mostly chosen to be at least as long as the interval of its samples.
		interval := max(g.lookback, innerStep, min(max(marginSteps*g.step, w.Width), marginMax))
		if g.isGraph {
			w.Ahead = native.Tolerance(interval)
		}
		switch {
		case g.isGraph && g.span >= longGraph && (w.SpansPauses() || w.Widens): // Many meters report once an hour.
			interval = max(interval, marginMax)
		case g.isGraph && w.SpansPauses():
			interval = max(interval, pauseMax)
		}
		w.Before = native.Tolerance(max(interval, g.step))
		if w.Widens || !g.isGraph { // The interval must show in the samples before the window.
			w.Before = max(w.Before, 2*native.Tolerance(interval))
		}
	}
	if w.FromZero && w.Form == native.Change {
		w.Before = max(w.Before, newAfter)
	}
}
