package window

import (
	"math"
	"slices"

	aggregates "github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/internal/metricsql/native"
)

// DialectRollup is FindRollup for MetricsQL's window function. The rows include those of the margins, up to until.
// Scratch.Estimated lists the steps at which the rows do not tell what the samples give.
func DialectRollup(call *native.Window, until int64) (Rollup, aggregates.Part) {
	part := aggregates.Ends
	if call.Counter || call.Form == native.Area {
		part = aggregates.All
	}
	return func(dst []float64, w *aggregates.Windows, b *Bounds, scratch *Scratch) {
		r := dialectRows{call: call, Windows: w, until: until}
		scratch.Estimated = scratch.Estimated[:0]
		for i := range b.To {
			s, hasEnded := r.locate(b, i)
			if dst[i] = r.value(&s, hasEnded); r.unsure {
				scratch.Estimated = append(scratch.Estimated, i)
			}
		}
	}, part
}

// dialectRows are the downsampled windows of a series. Positions in a native.Span count them, and not samples.
type dialectRows struct {
	call *native.Window
	*aggregates.Windows
	until  int64
	unsure bool // the value of the step at hand is an estimate
}

// denseCount is how many samples of a row show that the interval is at most half of its width.
const denseCount = 4

// locate returns the span of step i. hasEnded says that the series has stopped, and is not just slow.
func (r *dialectRows) locate(b *Bounds, i int) (s native.Span, hasEnded bool) {
	s = native.Span{Opens: b.AsOf(i) - b.Range, Closes: b.AsOf(i), From: int(b.From[i]), To: int(b.To[i])}
	s.Earlier = s.From > 0 && r.LastTime[s.From-1] > s.Opens-r.call.Before
	s.Later = s.To < r.Len() && r.FirstTime[s.To] <= s.Closes+r.call.Ahead
	hasEnded = s.Earlier && !s.Later && r.Count[s.From-1] >= denseCount
	mayWiden := r.call.Widens && s.Earlier && !hasEnded && r.hasFew(&s) && !r.isWideEnough(&s)
	r.unsure = mayWiden
	return s, hasEnded
}

func (r *dialectRows) value(s *native.Span, hasEnded bool) float64 {
	switch form := r.call.Form; {
	case s.From == s.To:
		return r.empty(s, hasEnded)
	case form == native.Area:
		return r.area(s)
	case form == native.LastSlope: // The last row stands for its last two samples.
		hasBefore := s.To-s.From > 1 || r.joins(s)
		return r.slope(s.To-1, s.To, hasBefore && r.Count[s.To-1] == 1)
	case form == native.Slope:
		return r.slope(s.From, s.To, r.joins(s))
	case s.Earlier:
		return r.change(s.From, s.To, true)
	}
	return r.First[s.From] - r.origin(s) + r.change(s.From, s.To, false)
}

// hasFew reports whether a span has fewer than three samples.
func (r *dialectRows) hasFew(s *native.Span) bool {
	n := 0.0
	for k := s.From; k < s.To && n < 3; k++ {
		n += r.Count[k]
	}
	return n < 3
}

// isWideEnough reports whether a span is longer than the scrape interval, although a pause has left it few samples.
func (r *dialectRows) isWideEnough(s *native.Span) bool {
	scrapes, isKnown := r.scrapesAround(s.To, s)
	return isKnown && max(native.Tolerance(scrapes.shortest), native.Tolerance(scrapes.longest)) <= s.Closes-s.Opens
}

// empty returns the value of a span without rows.
func (r *dialectRows) empty(s *native.Span, hasEnded bool) float64 {
	if !s.Earlier || r.call.Near > 0 || r.call.Form == native.LastSlope {
		return Absent
	}
	if !s.Later {
		isBlind := r.call.Ahead == 0 // Then the interval tells whether the series has ended.
		r.unsure = r.unsure || isBlind && !hasEnded || s.Closes+r.call.Ahead > r.until
	}
	switch {
	case !r.continues(s) || !r.joins(s):
		return Absent
	case r.call.Form == native.Area:
		return r.area(s)
	}
	// Samples give no zeros if their interval exceeds the margin.
	r.unsure = r.unsure || s.Later && native.Tolerance(r.FirstTime[s.To]-r.LastTime[s.To-1]) > r.call.Before
	return 0
}

// origin returns the value before the first sample of a new series, which depends on the second sample.
func (r *dialectRows) origin(s *native.Span) float64 {
	k, rise := s.From, 0.0
	first, n := r.First[k], r.Count[k]
	switch {
	case r.call.Origin(first, 0) == 0:
	case n > 1:
		rise = r.change(k, k+1, false) / (n - 1)
		neverFalls := r.call.Counter && r.Correction[k] == 0
		isFarAbove := neverFalls && r.call.Origin(first, r.Last[k]-first) != 0
		r.unsure = r.unsure || n > 2 && !isFarAbove
	case k+1 < s.To || s.Later:
		rise = r.call.Rise(first, r.First[k+1])
	case s.Closes+r.call.Ahead > r.until:
		r.unsure = true
	}
	return r.call.Origin(first, rise)
}

// joins reports whether no sample is missing between the earlier row and the next one.
// Rows tell only the mean interval, which is good enough where the distance of the rows agrees with it,
// or where the rows on both sides of a pause agree with each other.
func (r *dialectRows) joins(s *native.Span) bool {
	if !s.Earlier {
		return false
	}
	age := s.Opens - r.LastTime[s.From-1]
	if r.call.Near > 0 {
		return age < r.call.Near
	}
	interval, distance := r.interval(s.From-1, s), int64(0)
	if s.From < s.To || s.Later {
		distance = r.FirstTime[s.From] - r.LastTime[s.From-1]
		if next := r.interval(s.From, s); interval == 0 || next < interval {
			interval = next
		}
	}
	isEven := distance < native.Tolerance(interval) && interval < native.Tolerance(distance)
	if isEven {
		return age < native.Tolerance(interval)
	}
	scrapes, isKnown := r.scrapesAround(s.From, s)
	if !isKnown {
		r.unsure = true
		return age < native.Tolerance(interval)
	}
	isRecent := age < native.Tolerance(scrapes.shortest)
	r.unsure = r.unsure || isRecent != (age < native.Tolerance(scrapes.longest))
	return isRecent || age < scrapes.next
}

// scrapes are the distances of the samples on both sides of a pause, in milliseconds.
type scrapes struct {
	shortest, longest int64 // between which the scrape interval lies
	next              int64 // between the first two samples after the pause
}

const (
	// sideDistances is how many distances on each side tell the interval, as they do for samples.
	sideDistances = native.Beside - 1
	// agreeingMin of these must agree. They are more than one row gives.
	agreeingMin = 2*sideDistances - 1
	// agreeingShare is by which part they may differ, because scrapes fail or are late.
	agreeingShare = 16
)

// scrapesAround returns the scrape interval before and after the beginning of row k, if it is the same on both sides.
func (r *dialectRows) scrapesAround(k int, s *native.Span) (_ scrapes, isKnown bool) {
	distances := r.appendDistances(make([]int64, 0, 2*sideDistances), k, 1, s)
	distances = r.appendDistances(distances, k-1, -1, s)
	if len(distances) < agreeingMin {
		return scrapes{}, false
	}
	next := distances[0]
	slices.Sort(distances)
	for ; len(distances) >= agreeingMin; distances = distances[1:] {
		if shortest, longest := distances[0], distances[agreeingMin-1]; longest-shortest <= shortest/agreeingShare {
			return scrapes{shortest, longest, next}, true
		}
	}
	return scrapes{}, false
}

// appendDistances appends up to sideDistances distances of samples, from row k on in a direction of 1 or -1.
// It takes the samples within a row to be equally far apart.
func (r *dialectRows) appendDistances(dst []int64, k, direction int, s *native.Span) []int64 {
	inRange := func(k int) bool {
		return k >= 0 && k < r.Len() && r.FirstTime[k] > s.Opens-r.call.Before && r.LastTime[k] <= s.Closes+r.call.Ahead
	}
	for full := len(dst) + sideDistances; len(dst) < full && inRange(k); k += direction {
		for n := 1.0; n < r.Count[k] && len(dst) < full; n++ {
			dst = append(dst, r.interval(k, s))
		}
		if next := k + direction; len(dst) < full && inRange(next) {
			dst = append(dst, r.FirstTime[max(k, next)]-r.LastTime[min(k, next)])
		}
	}
	return dst
}

// continues reports whether the series has not ended within a span.
func (r *dialectRows) continues(s *native.Span) bool {
	isBlind := r.call.Ahead == 0 && r.call.Near == 0
	return s.Later || isBlind && s.Closes-r.LastTime[s.To-1] < native.Tolerance(r.interval(s.To-1, s))
}

// interval returns the mean distance of the samples of row k, or 0 if the span's range does not tell it.
func (r *dialectRows) interval(k int, s *native.Span) int64 {
	switch {
	case r.Count[k] > 1:
		return int64(float64(r.LastTime[k]-r.FirstTime[k]) / (r.Count[k] - 1))
	case k >= s.From && k+1 < r.Len() && r.FirstTime[k+1] <= s.Closes+r.call.Ahead:
		return r.FirstTime[k+1] - r.LastTime[k]
	case k > 0 && r.LastTime[k-1] > s.Opens-r.call.Before:
		return r.FirstTime[k] - r.LastTime[k-1]
	}
	return 0
}

func (r *dialectRows) slope(from, to int, withEarlier bool) float64 {
	since := r.FirstTime[from]
	if withEarlier {
		since = r.LastTime[from-1]
	}
	if since == r.LastTime[to-1] {
		return Absent
	}
	return native.PerSecond(r.change(from, to, withEarlier), r.LastTime[to-1]-since)
}

// change adds up the runs between the falls in the order of package native, and so gets the same bits.
func (r *dialectRows) change(from, to int, withEarlier bool) (sum float64) {
	base := r.First[from]
	if withEarlier {
		base = r.Last[from-1]
	}
	hasFallen := false
	for k, before := from, base; k < to && r.call.Counter; k++ {
		if r.First[k] < before {
			sum += before - base
			base, hasFallen = native.Restart(before, r.First[k]), true
		}
		if r.Correction[k] != 0 {
			high, restart := r.fall(k)
			sum += high - base
			base, hasFallen = restart, true
		}
		// A NaN or a fall from 0 leaves no correction.
		r.unsure = r.unsure || math.IsNaN(r.Sum[k]) || r.Min[k] < 0
		before = r.Last[k]
	}
	sum += r.Last[to-1] - base
	r.unsure = r.unsure || math.IsNaN(sum)
	if hasFallen {
		return max(sum, 0)
	}
	return sum
}

// fall returns the value up to which a counter has risen in row k, and the value from which it has risen again.
// The row's correction is the sum of the values before its falls, so only a single fall can be known.
func (r *dialectRows) fall(k int) (high, restart float64) {
	high, low := r.Max[k], r.Min[k]
	isSingle := r.Correction[k] == high && high > r.Last[k]
	if isSingle && (low < r.First[k] || native.Restart(high, r.Last[k]) == 0) {
		return high, native.Restart(high, low)
	}
	r.unsure = true
	switch isNarrow := native.Restart(high, low) != 0; {
	case !isNarrow: // All falls count as resets.
		return r.Correction[k], 0
	case low < r.First[k]:
		return min(r.Correction[k], high), low
	}
	return high, r.Last[k]
}

// area takes the samples within a row to be equally far apart.
func (r *dialectRows) area(s *native.Span) float64 {
	sum, held, since := 0.0, 0.0, s.Opens
	if r.joins(s) {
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
