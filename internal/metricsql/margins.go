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
	hour        = 3600_000
	day         = 24 * hour
	// newAfter is the pause after which a series counts as new, where a wrong guess would add its whole value.
	newAfter = 2 * hour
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
	switch {
	case g.span == 0:
		w.Before, w.Near = g.lookback+max(g.step-w.Width, 0)+2*innerStep, g.step
		if g.lookback > defaultStep.Milliseconds() { // The user has said that samples are sparse.
			w.Near = max(g.step, g.lookback)
		}
	case g.shortMargins:
		g.setShortMargins(w, innerStep)
	default:
		// A window is mostly chosen to be at least as long as the interval of its samples.
		likely, reach := max(marginSteps*g.step, w.Width), g.reach(w.Width)
		interval := max(g.lookback, innerStep, min(likely, hour))
		if g.isGraph {
			interval = max(interval, min(likely, reach, day))
			w.Ahead = roundUp(native.Tolerance(interval), g.step) // So it ends with a downsampled window.
		}
		if g.isGraph && w.Widens { // Many meters report once an hour.
			interval = max(interval, min(reach/2, hour))
		}
		w.Before = native.Tolerance(max(interval, g.step))
		if w.Widens || !g.isGraph { // The interval must show in the samples before the window.
			w.Before = max(w.Before, 2*native.Tolerance(interval))
		}
		if w.SpansPauses() {
			w.Before = max(w.Before, reach)
		}
	}
	if w.FromZero && w.Form == native.Change {
		w.Before = max(w.Before, newAfter)
	}
}

// setShortMargins is for a query that exceeds a limit with the usual margins.
// These margins must not grow: release 0.7.0 had no others, and what it has answered must stay within the limits.
func (g grid) setShortMargins(w *native.Window, innerStep int64) {
	interval := max(g.lookback, innerStep, min(max(marginSteps*g.step, w.Width), hour))
	if g.isGraph {
		w.Ahead = native.Tolerance(interval)
	}
	switch isLong := g.span >= 2*hour; {
	case g.isGraph && isLong && (w.SpansPauses() || w.Widens):
		interval = max(interval, hour)
	case g.isGraph && w.SpansPauses():
		interval = max(interval, hour/4)
	}
	w.Before = native.Tolerance(max(interval, g.step))
	if w.Widens || !g.isGraph {
		w.Before = max(w.Before, 2*native.Tolerance(interval))
	}
}

// reach returns how far before the last window VictoriaMetrics reads, up to a little over a day.
// It is rounded, so that a refreshed graph keeps its text and with it its cached steps.
func (g grid) reach(width int64) int64 {
	exact := g.span + max(g.step-width, 0) + native.Silence
	return min(roundUp(exact, hour/4), native.Tolerance(day))
}

func roundUp(ms, unit int64) int64 { return (ms + unit - 1) / unit * unit }
