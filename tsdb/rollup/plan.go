package rollup

import (
	"slices"
	"time"

	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/view"
)

// Plan is a day of which windows are to be made.
type Plan struct {
	*view.Day
	Sealed *view.Generation // its samples, but for late ones; nil if only narrower windows are left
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
// sealed but late samples.
func (w *Wanted) PlanDay(d *view.Day, now time.Time) (plan Plan, due bool) {
	if d.End > now.UnixMilli() {
		return plan, false
	}
	if d.Waiting || len(d.Raw) > 1 {
		return w.planMain(d, now)
	}
	plan = Plan{Day: d, Widths: d.Missing(w.made(d, w.lifetimes.Now()))}
	if len(d.Raw) == 1 {
		plan.Sealed = d.Raw[0]
	}
	return plan, len(plan.Widths) > 0 && (plan.Sealed == nil || plan.Sealed.Flushes[0].Sealed != nil)
}

// planMain plans windows of a day's main generation alone, because its late samples may never be merged into it.
func (w *Wanted) planMain(d *view.Day, now time.Time) (plan Plan, due bool) {
	kept := compact.Kept(d)
	// While all late samples are in memory, nobody knows whether they are few.
	if len(kept) == 0 || len(d.Raw) == 1 || d.AwaitsMerge() || d.End > now.Add(-compact.SealGrace).UnixMilli() {
		return plan, false
	}
	widths := slices.DeleteFunc(d.Missing(w.made(d, w.lifetimes.Now())), func(width time.Duration) bool {
		g := d.BeforeLate(width)
		return g != nil && g.MadeOf(kept[:1])
	})
	return Plan{Day: d, Sealed: kept[0], Widths: widths}, len(widths) > 0
}
