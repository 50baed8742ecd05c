package rollup

import (
	"fmt"
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/lifetime"
	"github.com/varve-db/varve/tsdb/need"
	"github.com/varve-db/varve/tsdb/view"
)

// Wanted says which windows are to be made.
type Wanted struct {
	lifetimes *lifetime.InForce
	width     time.Duration // of partitions
	widths    atomic.Pointer[[]time.Duration]
}

// NewWanted returns what wants no windows of partitions of a width.
func NewWanted(lifetimes *lifetime.InForce, width time.Duration) *Wanted {
	return &Wanted{lifetimes: lifetimes, width: width}
}

// Awaited returns the widths at which a day is to have windows and lacks current ones. What they
// are made of must stay until then, whatever its age. They include the widths that only a
// policy names: nobody makes these until they are set.
func (w *Wanted) Awaited(d *view.Day, now time.Time) []time.Duration {
	return d.Missing(w.kept(d, now))
}

// Policy returns the widths of windows for whose sake a day's expired data may be needed. It includes the grace.
func (w *Wanted) Policy(d *view.Day, now time.Time) need.Policy {
	return need.Policy{Kept: w.kept(d, now), Promised: w.lasting(d, now)}
}

// kept returns the widths at which a day is to have windows.
func (w *Wanted) kept(d *view.Day, now time.Time) []time.Duration {
	widths := w.made(d, now)
	for width, keep := range w.named(d.Tenant) {
		if slices.Contains(widths, width) || keep > 0 && d.End <= now.Add(-keep).UnixMilli() {
			continue
		}
		samples, windows := w.lifetimes.RemovableAt(d.Tenant, block.Raw, now), w.removable(d.Tenant, width, now)
		_, outlast := samples.Lacks(&windows).End(d.Start, d.End)
		if outlast || d.End > windows.First && d.Base(width) != nil {
			widths = append(widths, width)
		}
	}
	return widths
}

// lasting returns the promised widths that have not expired on a day.
func (w *Wanted) lasting(d *view.Day, now time.Time) []time.Duration {
	widths := w.set()
	for width, keep := range w.named(d.Tenant) {
		if keep == 0 || d.End > now.Add(-keep).UnixMilli() {
			widths = append(widths, width)
		}
	}
	return slices.DeleteFunc(widths, func(width time.Duration) bool { return d.End <= w.removable(d.Tenant, width, now).First })
}

// Promised returns the widths that are set, and those that a tenant's policies name.
func (w *Wanted) Promised(tenant series.TenantID) []time.Duration {
	widths := w.set()
	for width := range w.named(tenant) {
		widths = append(widths, width)
	}
	slices.Sort(widths)
	return slices.Compact(widths)
}

// Makes reports whether a width is set.
func (w *Wanted) Makes(width time.Duration) bool { return slices.Contains(w.set(), width) }

// made returns the widths at which windows are made of a day, ascending: those that are set and
// those that it has, unless all such windows may be removed.
func (w *Wanted) made(d *view.Day, now time.Time) []time.Duration {
	widths := w.set()
	for _, g := range d.Windows {
		widths = append(widths, g.ID.WindowWidth())
	}
	slices.Sort(widths)
	return slices.DeleteFunc(slices.Compact(widths), func(width time.Duration) bool {
		if width == 0 {
			return true
		}
		expired := d.End <= w.removable(d.Tenant, width, now).First
		return expired && need.Of(need.OnDisk(d), width, need.Policy{Promised: w.lasting(d, now)}) == need.None
	})
}

// named yields the width and the lifetime of each policy that is about one width of a tenant.
func (w *Wanted) named(tenant series.TenantID) iter.Seq2[time.Duration, time.Duration] {
	return func(yield func(width, keep time.Duration) bool) {
		for _, rule := range w.lifetimes.AllRules() {
			if rule.Applies == nil || rule.Applies(tenant, block.Raw) {
				continue
			}
			widths := slices.DeleteFunc(block.Widths(), func(width time.Duration) bool {
				resolution, _ := block.ResolutionOf(width)
				return !rule.Applies(tenant, resolution)
			})
			if len(widths) == 1 && !yield(widths[0], rule.Keep) {
				return
			}
		}
	}
}

func (w *Wanted) removable(tenant series.TenantID, width time.Duration, now time.Time) lifetime.Expiry {
	resolution, _ := block.ResolutionOf(width)
	return w.lifetimes.RemovableAt(tenant, resolution, now)
}

// set returns a copy of the widths that are set.
func (w *Wanted) set() []time.Duration {
	if widths := w.widths.Load(); widths != nil {
		return slices.Clone(*widths)
	}
	return nil
}

// Set says of which widths windows are made of partitions that are over.
// Those that are there already stay.
func (w *Wanted) Set(widths []time.Duration) error {
	widths = slices.Clone(widths)
	slices.Sort(widths)
	for _, width := range widths {
		if err := w.check(width); err != nil {
			return err
		}
	}
	w.widths.Store(&widths)
	return nil
}

// check returns an error if there can be no windows of a width.
func (w *Wanted) check(width time.Duration) error {
	if _, ok := block.ResolutionOf(width); !ok {
		return fmt.Errorf("windows of %s: there are those of 5m and its multiples that divide a day", width)
	}
	if w.width%width != 0 {
		return fmt.Errorf("windows of %s do not divide a partition of %s", width, w.width)
	}
	return nil
}
