package need

import (
	"slices"
	"time"

	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// Day is what one place holds of a tenant's partition.
type Day struct {
	stored *view.Day
	// thinned is an archived day once its samples are gone. It is nil for a day on the disk.
	thinned *view.Day
}

func (d Day) archived() bool { return d.thinned != nil }

// OnDisk returns a day whose missing windows a maker will store.
func OnDisk(d *view.Day) Day { return Day{stored: d} }

// Archived returns the day of a piece. It never changes, so each read makes its missing windows.
// A generation without a summary, which a deletion leaves, counts as complete.
func Archived(piece []block.Generation) Day {
	d := Day{stored: &view.Day{}, thinned: &view.Day{}}
	var samples []uint32
	for _, g := range piece {
		if g.ID.Resolution == block.Raw {
			d.stored.Raw = append(d.stored.Raw, &view.Generation{Generation: g})
			samples = append(samples, g.ID.Generation)
		}
	}
	for _, g := range piece {
		if g.ID.Resolution == block.Raw {
			continue
		}
		derived, series := block.Derived{Sources: samples}, uint32(0)
		if len(g.Flushes) > 0 && g.Flushes[0].Derived != nil {
			derived, series = *g.Flushes[0].Derived, g.Flushes[0].NewSeries
		}
		if !derived.Apart() { // The summary names the samples by the uploader's numbers.
			derived.Sources = samples
		}
		d.stored.Windows = append(d.stored.Windows, windows(g.ID, series, derived))
		derived.Partial, derived.Sources = true, nil
		d.thinned.Windows = append(d.thinned.Windows, windows(g.ID, series, derived))
	}
	return d
}

func windows(id block.ID, series uint32, derived block.Derived) *view.Generation {
	return &view.Generation{Generation: block.Generation{ID: id, Flushes: []block.Summary{{NewSeries: series, Derived: &derived}}}}
}

// Widths returns those that the day has, followed by the promised ones. A width may occur twice.
func (d Day) Widths(promised []time.Duration) (all []time.Duration) {
	for _, g := range slices.Concat(d.stored.Raw, d.stored.Windows) {
		all = append(all, g.ID.WindowWidth())
	}
	return append(all, promised...)
}

// Policy returns the policy that keeps those of Widths which last.
func (d Day) Policy(promised []time.Duration, lasts func(width time.Duration) bool) Policy {
	expired := func(width time.Duration) bool { return !lasts(width) }
	return Policy{Kept: slices.DeleteFunc(d.Widths(promised), expired), Promised: slices.DeleteFunc(slices.Clone(promised), expired)}
}
