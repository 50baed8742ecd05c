package window

import (
	aggregates "github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/internal/metricsql/native"
)

// DialectRollup is FindRollup for MetricsQL's window function. The rows include those of the margin before the first step.
func DialectRollup(call *native.Window) (Rollup, aggregates.Part) {
	part := aggregates.Ends
	if call.Counter || call.Form == native.Area {
		part = aggregates.All
	}
	return func(dst []float64, w *aggregates.Windows, b *Bounds, _ *Scratch) {
		r := dialectRows{call, w}
		for i, to := range b.To {
			s := native.Span{Opens: b.AsOf(i) - b.Range, Closes: b.AsOf(i), From: int(b.From[i]), To: int(to)}
			dst[i] = r.value(&s)
		}
	}, part
}

// dialectRows are the downsampled windows of a series. Positions in a native.Span count them, and not samples.
type dialectRows struct {
	call *native.Window
	*aggregates.Windows
}

func (r dialectRows) value(s *native.Span) float64 {
	s.Earlier = s.From > 0 && r.LastTime[s.From-1] > s.Opens-r.call.Before
	s.Joined = s.Earlier && r.joins(s)
	isEmpty := s.From == s.To
	switch form := r.call.Form; {
	case isEmpty && (!s.Joined || !r.continues(s) || form == native.LastSlope):
		return Absent
	case form == native.Area:
		return r.area(s)
	case isEmpty:
		return 0
	case form == native.LastSlope: // The last row stands for its last two samples.
		hasBefore := s.Joined || s.To-s.From > 1
		return r.slope(s.To-1, s.To, hasBefore && r.Count[s.To-1] == 1)
	case form == native.Slope:
		return r.slope(s.From, s.To, s.Joined)
	case s.Earlier:
		return r.change(s.From, s.To, true)
	}
	first, rise := r.First[s.From], 0.0
	if n := r.Count[s.From]; n > 1 {
		rise = r.inside(s.From) / (n - 1)
	} else if s.To-s.From > 1 {
		rise = r.call.Rise(first, r.First[s.From+1])
	}
	return first - r.call.Origin(first, rise) + r.change(s.From, s.To, false)
}

// joins reports whether no sample is missing between the earlier row and the span.
func (r dialectRows) joins(s *native.Span) bool {
	age := s.Opens - r.LastTime[s.From-1]
	if r.call.Near > 0 {
		return age < r.call.Near
	}
	interval := r.interval(s.From-1, s)
	if interval == 0 && s.From < s.To {
		interval = r.interval(s.From, s)
	}
	return age < interval || age < native.Tolerance(interval)
}

// continues reports whether the next sample is not overdue at the end of a span.
func (r dialectRows) continues(s *native.Span) bool {
	return r.call.Near == 0 && s.Closes-r.LastTime[s.To-1] < native.Tolerance(r.interval(s.To-1, s))
}

// interval returns the mean distance of the samples of row k, or 0 if the span's range does not tell it.
func (r dialectRows) interval(k int, s *native.Span) int64 {
	switch {
	case r.Count[k] > 1:
		return int64(float64(r.LastTime[k]-r.FirstTime[k]) / (r.Count[k] - 1))
	case k > 0 && r.LastTime[k-1] > s.Opens-r.call.Before:
		return r.FirstTime[k] - r.LastTime[k-1]
	}
	return 0
}

func (r dialectRows) slope(from, to int, withEarlier bool) float64 {
	since := r.FirstTime[from]
	if withEarlier {
		since = r.LastTime[from-1]
	}
	if since == r.LastTime[to-1] {
		return Absent
	}
	return r.change(from, to, withEarlier) / seconds(r.LastTime[to-1]-since)
}

func (r dialectRows) change(from, to int, withEarlier bool) (sum float64) {
	before := r.First[from]
	if withEarlier {
		before = r.Last[from-1]
	}
	if !r.call.Counter {
		return r.Last[to-1] - before
	}
	for k := from; k < to; k++ {
		sum += r.call.Rise(before, r.First[k]) + r.inside(k)
		before = r.Last[k]
	}
	return sum
}

// inside returns the change within row k.
func (r dialectRows) inside(k int) float64 {
	if !r.call.Counter || r.Correction[k] == 0 {
		return r.Last[k] - r.First[k]
	}
	return r.acrossFalls(k)
}

// acrossFalls is inside for a counter that has fallen. Its correction takes each fall for a reset,
// so the extremes must tell whether the falls were small.
func (r dialectRows) acrossFalls(k int) float64 {
	first, last, low, high := r.First[k], r.Last[k], r.Min[k], r.Max[k]
	isNarrow := native.Restart(high, low) != 0
	// After a reset, a counter has about the increase of one interval.
	staysHigh := native.Restart(first, low) != 0 && low*r.Count[k] > 4*high
	switch {
	case !isNarrow && !staysHigh:
		return max(last-first+r.Correction[k], 0)
	case low < first: // This is exact for one fall, whose correction is the value before it.
		return min(r.Correction[k], high) - first + (last - low)
	}
	return high - first
}

// area takes the samples within a row to be equally far apart.
func (r dialectRows) area(s *native.Span) float64 {
	sum, held, since := 0.0, 0.0, s.Opens
	if s.Joined {
		held = r.Last[s.From-1]
	}
	for k := s.From; k < s.To; k++ {
		sum += held * seconds(r.FirstTime[k]-since)
		if n := r.Count[k]; n > 1 {
			sum += (r.Sum[k] - r.Last[k]) / (n - 1) * seconds(r.LastTime[k]-r.FirstTime[k])
		}
		held, since = r.Last[k], r.LastTime[k]
	}
	if r.continues(s) {
		sum += held * seconds(s.Closes-since)
	}
	return sum
}
