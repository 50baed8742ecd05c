package rollup

import (
	"time"

	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// Plan is a day of which windows are to be made.
type Plan struct {
	*view.Day
	Sealed *view.Generation // its samples; nil if only narrower windows are left
	Widths []time.Duration
}

// ID names what the windows are made of.
func (p *Plan) ID() block.ID {
	if p.Sealed != nil {
		return p.Sealed.ID
	}
	return p.Base(p.Widths[0]).ID
}

// Samples returns how many samples are to be read.
func (p *Plan) Samples() uint64 {
	if p.Sealed == nil {
		return 0
	}
	return p.Sealed.Flushes[0].Samples
}

// Plan finds the days that lack windows.
func (w *Wanted) Plan(v *view.View, now time.Time) (plans []Plan) {
	for _, d := range v.StoredDays(w.width.Milliseconds()) {
		if plan, due := w.PlanDay(d, now); due {
			plans = append(plans, plan)
		}
	}
	return plans
}

// PlanDay returns what a day lacks. It is due if the day is over, and nothing of it waits to be
// sealed.
func (w *Wanted) PlanDay(d *view.Day, now time.Time) (plan Plan, due bool) {
	if d.End > now.UnixMilli() || d.Waiting || len(d.Raw) > 1 {
		return plan, false
	}
	plan = Plan{Day: d, Widths: d.Missing(w.made(d, w.lifetimes.Now()))}
	if len(d.Raw) == 1 {
		plan.Sealed = d.Raw[0]
	}
	return plan, len(plan.Widths) > 0 && (plan.Sealed == nil || plan.Sealed.Flushes[0].Sealed != nil)
}
