package need

import (
	"slices"
	"time"

	"github.com/varve-db/varve/tsdb/view"
)

// Samples is the width that stands for raw samples.
const Samples time.Duration = 0

// Reason says why data is needed.
type Reason int

// The reasons.
const (
	None    Reason = iota
	Kept           // The policy keeps the data's own resolution.
	Source         // The day lacks windows that the policy keeps, and they are made of this data.
	StandIn        // The day's promised windows cannot be made, and these windows are read in their place.
)

// Policy has the widths that the retention keeps of one day, for at least one series.
type Policy struct {
	// Kept are stored, or have to be made.
	Kept []time.Duration
	// Promised are set in downsample.widths, or named by a retention policy. Only they get a stand-in.
	Promised []time.Duration
}

// Of says why a day's data of a width is needed. Data is needed while it is the best source of a width that is kept.
func Of(d Day, width time.Duration, p Policy) Reason {
	switch {
	case slices.Contains(p.Kept, width):
		return Kept
	case slices.ContainsFunc(p.Kept, func(kept time.Duration) bool { return d.makes(width, kept) }):
		return Source
	case slices.ContainsFunc(p.Promised, func(promised time.Duration) bool { return d.standsIn(width, promised) }):
		return StandIn
	}
	return None
}

// makes reports whether the windows of the wanted width have to be made of the data of another width.
func (d Day) makes(width, wanted time.Duration) bool {
	switch {
	case wanted == Samples:
		return false
	case width == Samples:
		return d.needsSamples(wanted)
	case d.archived(): // A read widens only the best base.
		base := d.thinned.Base(wanted)
		return base != nil && base.ID.WindowWidth() == width
	}
	base := d.stored.Base(wanted)
	unmade := base != nil && base.ID.WindowWidth() < wanted
	return unmade && slices.Contains(d.stored.Bases(wanted), d.stored.Own(width)) // A maker combines all bases.
}

// needsSamples reports whether the windows of a width would lack something without the day's samples.
func (d Day) needsSamples(wanted time.Duration) bool {
	if !d.stored.HasSamples() {
		return false
	}
	if !d.archived() { // The maker reads the samples, even if narrower windows exist.
		return d.stored.Current(wanted) == nil
	}
	base := d.thinned.Base(wanted)
	return base == nil || d.stored.Current(base.ID.WindowWidth()) == nil
}

// standsIn reports whether the windows of a width know of samples that the promised windows lack for good.
func (d Day) standsIn(width, promised time.Duration) bool {
	left := d.leftFor(promised)
	return left.StandsIn(left.Own(width), promised)
}

// leftFor returns the day of which the windows of a width are read.
func (d Day) leftFor(width time.Duration) *view.Day {
	if d.archived() && !d.needsSamples(width) {
		return d.thinned
	}
	return d.stored
}
