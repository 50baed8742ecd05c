package changes

import (
	"math"
	"slices"
)

// ramp is the points in which a line moved steadily to its end. The zero value means that it did not.
type ramp struct{ from, until int }

// exhaustion finds what ran out: a line that moved for long, and stopped near zero or at its highest value when the
// range began. Its baseline is the move itself, so no distance from the baseline shows it.
func (p periods) exhaustion(values []float64) (r ramp, ok bool) {
	first, last := ends(values)
	if last < len(values)-1 || first >= p.fitEnd {
		return r, false
	}
	origin, end := values[first], values[last]
	travel := end - origin
	drained := end >= 0 && end < origin/10
	filled := travel > faultMin*math.Abs(end)
	if !drained && !filled {
		return r, false
	}
	const tolerance = 0.03
	const settling = 2 // steps for the rest of the way
	progress := func(v float64) float64 { return (v - origin) / travel }
	r.until = slices.IndexFunc(values, func(v float64) bool { return progress(v) >= 1-tolerance })
	r.from = r.until
	for r.from > first && (progress(values[r.from]) > tolerance || !finite(values[r.from])) {
		r.from--
	}
	steps := float64(r.until - r.from)
	timely := r.from < p.start-fitMin && r.until >= p.start-rangeSteps/2 && r.until <= p.start+rangeSteps/3
	// At its pace, a line that goes on would have passed its end by far.
	stopped := last > r.until+settling && float64(last-r.until)/steps > 2*tolerance
	if steps < fitMin || !timely || !stopped {
		return r, false
	}
	// Many lines drift by a part of their level and then rest. The smaller that part, the more exact the shape must be.
	part := min(math.Abs(travel)/max(math.Abs(origin), math.Abs(end)), 1)
	for i := first; i <= last; i++ {
		// The way may be uneven, but a limit is hard. That tells it from the top of a daily cycle.
		off := math.Abs(progress(values[i]) - min(float64(max(i-r.from, 0))/steps, 1))
		if off > tolerance+part/4 || i > r.until+settling && off > 1.5*tolerance*part {
			return r, false
		}
	}
	return r, true
}
