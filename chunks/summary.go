package chunks

import (
	"math"

	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/chunks/column"
)

// SummaryKind says what a Summary knows besides its count and its ends.
type SummaryKind uint8

// The kinds of summaries.
const (
	SummaryEnds    SummaryKind = iota // nothing more
	SummaryResets                     // Resets
	SummaryMin                        // Value; the first of equal values, NaN only among NaNs
	SummaryMax                        // likewise
	SummaryChanges                    // Value counts the floats that differ from the one before
	SummarySum                        // Value plus Compensation
	SummaryMean                       // likewise, under a stricter condition: see Exact
)

// Summary describes consecutive floats of a series, without stale markers. The summaries of
// neighbouring stretches join to that of the whole.
type Summary struct {
	Kind                SummaryKind
	Count               int
	FirstTime, LastTime int64
	First, Last         float64
	Value, Compensation float64
	// Resets are the values that a lower one follows, in order.
	Resets []float64

	magnitude float64 // the sum of the absolute values
	unit      float64 // a power of two that divides all values
}

// Reset empties s and keeps its memory.
func (s *Summary) Reset(kind SummaryKind) {
	*s = Summary{Kind: kind, Resets: s.Resets[:0], unit: math.MaxFloat64}
}

// Sieve tells which values of a column Add looks at.
func (s *Summary) Sieve() column.Sieve {
	switch s.Kind {
	case SummaryChanges, SummarySum, SummaryMean:
		return column.Sieve{}
	default:
		return column.Sieve{Every: column.SamplesMax, Rising: true}
	}
}

// Exact reports whether s gives the bits that one pass over its floats gives. Once it is false,
// more floats leave it so.
//
// A compensated sum depends on its order, unless the compensation is exact. Each rounding error
// is a multiple of unit, and at most magnitude / 2^53. So Count errors add up exactly below
// 2^53 units, and every order ends with the true sum, rounded once. A mean divides sum and
// compensation separately, so no addition may round at all. Both bounds leave a margin for the
// rounding of magnitude.
func (s *Summary) Exact() bool {
	const magnitudeMax = 0x1p900 // nothing overflows
	switch s.Kind {
	case SummarySum:
		return s.magnitude < magnitudeMax && s.magnitude*float64(s.Count) < s.unit*0x1p105
	case SummaryMean:
		return s.magnitude < magnitudeMax && s.magnitude < s.unit*0x1p52
	default:
		return true
	}
}

// Add adds floats that come after those of s.
func (s *Summary) Add(times []int64, values []float64, known column.Facts) {
	from := 0
	if !known.Plain {
		for i, v := range values {
			if value.IsStaleNaN(v) {
				s.addRun(times[from:i], values[from:i], known)
				from = i + 1
			}
		}
	}
	s.addRun(times[from:], values[from:], known)
}

// Join adds a summary of the same kind, whose floats come after those of s.
func (s *Summary) Join(next *Summary) {
	if next.Count == 0 {
		return
	}
	s.open(next.FirstTime, next.First)
	switch s.Kind {
	case SummaryResets:
		s.Resets = append(s.Resets, next.Resets...)
	case SummaryMin, SummaryMax:
		s.addExtremes([]float64{next.Value})
	case SummaryChanges:
		s.Value += next.Value
	case SummarySum, SummaryMean:
		s.Value, s.Compensation = addCompensated(next.Value, s.Value, s.Compensation+next.Compensation)
		s.magnitude += next.magnitude
		s.unit = min(s.unit, next.unit)
	}
	s.Count += next.Count
	s.LastTime, s.Last = next.LastTime, next.Last
}

// addRun is Add without stale markers.
func (s *Summary) addRun(times []int64, values []float64, known column.Facts) {
	n := len(values)
	if n == 0 {
		return
	}
	s.open(times[0], values[0])
	telling := values
	if known.Rising {
		telling = []float64{values[0], values[n-1]}
	}
	switch s.Kind {
	case SummaryResets:
		s.addResets(telling)
	case SummaryMin, SummaryMax:
		s.addExtremes(telling)
	case SummaryChanges:
		s.addChanges(values)
	case SummarySum, SummaryMean:
		if !known.Whole || !s.addWhole(values) {
			s.addSum(values)
		}
	}
	s.Count += n
	s.LastTime, s.Last = times[n-1], values[n-1]
}

// open takes the step from the last float to the first one of the next stretch.
func (s *Summary) open(t int64, v float64) {
	switch {
	case s.Count == 0:
		s.FirstTime, s.First = t, v
		if s.Kind == SummaryMin || s.Kind == SummaryMax {
			s.Value = v
		}
	case s.Kind == SummaryResets:
		s.addResets([]float64{s.Last, v})
	case s.Kind == SummaryChanges:
		s.addChanges([]float64{s.Last, v})
	}
}

func (s *Summary) addResets(values []float64) {
	for i := 1; i < len(values); i++ {
		if values[i] < values[i-1] {
			s.Resets = append(s.Resets, values[i-1])
		}
	}
}

func (s *Summary) addExtremes(values []float64) {
	extreme, highest := s.Value, s.Kind == SummaryMax
	for _, v := range values {
		if highest && v > extreme || !highest && v < extreme || math.IsNaN(extreme) {
			extreme = v
		}
	}
	s.Value = extreme
}

func (s *Summary) addChanges(values []float64) {
	n, before := 0, values[0]
	for _, v := range values[1:] {
		if v != before && (!math.IsNaN(v) || !math.IsNaN(before)) {
			n++
		}
		before = v
	}
	s.Value += float64(n)
}

// addWhole adds whole numbers, unless their own sum may round.
func (s *Summary) addWhole(values []float64) bool {
	total, exact := column.TotalOf(values)
	if exact {
		s.Value, s.Compensation = addCompensated(total.Sum, s.Value, s.Compensation)
		s.magnitude += total.Most
		s.unit = min(s.unit, 1)
	}
	return exact
}

func (s *Summary) addSum(values []float64) {
	const fraction = 1<<52 - 1
	sum, compensation, magnitude, unit := s.Value, s.Compensation, s.magnitude, s.unit
	for _, v := range values {
		sum, compensation = addCompensated(v, sum, compensation)
		lowest := math.Abs(v)
		magnitude += lowest
		if bits := bitsOf(lowest); bits&fraction != 0 {
			lowest -= floatOf(bits & (bits - 1)) // leaves the lowest bit that is set
		}
		if lowest < unit && lowest != 0 {
			unit = lowest
		}
	}
	s.Value, s.Compensation = sum, compensation
	s.magnitude, s.unit = magnitude, unit
}

// addCompensated adds v to sum, and the exact error of that addition to compensation.
func addCompensated(v, sum, compensation float64) (float64, float64) {
	next := sum + v
	part := next - sum
	return next, compensation + ((sum - (next - part)) + (v - part))
}
