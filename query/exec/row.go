package exec

import (
	"iter"

	"github.com/prometheus/prometheus/model/histogram"
)

// Row is the points of a series in a stretch of a grid's steps. The series has no point
// outside that stretch, so a short-lived series costs only the steps that it lives.
type Row struct {
	// First is the step of Floats[0]. The row of a scalar has all steps.
	First int
	// Floats has a value for each step of the stretch, Absent where there is none. It is
	// nil if there is no row; an operator never hands on a row without steps.
	Floats []float64
	// Histograms is nil, or as long as Floats: where it is not nil the
	// point is a histogram, and the float is Absent. Histograms may be shared:
	// they are copied before they are changed.
	Histograms []*histogram.FloatHistogram
	// dense has the histograms in place of Histograms, only for an operator that has
	// called withDense.
	dense *denseRow
}

// stretch is the steps [from, to).
type stretch struct{ from, to int }

func (s stretch) steps() int { return s.to - s.from }

func (s stretch) empty() bool { return s.to <= s.from }

// hull returns the shortest stretch that has the steps of both.
func (s stretch) hull(other stretch) stretch {
	switch {
	case s.empty():
		return other
	case other.empty():
		return s
	}
	return stretch{min(s.from, other.from), max(s.to, other.to)}
}

// overlap returns the steps that both have.
func (s stretch) overlap(other stretch) stretch {
	return stretch{max(s.from, other.from), min(s.to, other.to)}
}

// End returns the step after the row's stretch.
func (r *Row) End() int { return r.First + len(r.Floats) }

func (r *Row) stretch() stretch { return stretch{r.First, r.End()} }

// Has reports whether the row has a point at a step of the grid.
func (r *Row) Has(step int) bool { return !IsAbsent(r.Float(step)) || r.Histogram(step) != nil }

// Float returns the float at a step of the grid, Absent if there is none.
func (r *Row) Float(step int) float64 {
	if k := uint(step - r.First); k < uint(len(r.Floats)) {
		return r.Floats[k]
	}
	return Absent
}

// Histogram returns the histogram at a step of the grid, nil if there is none.
func (r *Row) Histogram(step int) *histogram.FloatHistogram {
	if k := uint(step - r.First); k < uint(len(r.Histograms)) {
		return r.Histograms[k]
	}
	return nil
}

// Empty reports whether the row has no point.
func (r *Row) Empty() bool {
	for _, v := range r.Floats {
		if !IsAbsent(v) {
			return false
		}
	}
	for _, h := range r.Histograms {
		if h != nil {
			return false
		}
	}
	return true
}

// Set gives the row a point at a step of its stretch; h wins over v.
func (r *Row) Set(step int, v float64, h *histogram.FloatHistogram) {
	k := step - r.First
	if h == nil {
		r.Floats[k] = v
		if r.Histograms != nil {
			r.Histograms[k] = nil
		}
		return
	}
	if r.Histograms == nil {
		r.Histograms = emptyHistograms(len(r.Floats))
	}
	r.Histograms[k], r.Floats[k] = h, Absent
}

// narrow leaves the row only s, which lies within its stretch.
func (r *Row) narrow(s stretch) {
	from, to := s.from-r.First, s.to-r.First
	r.First = s.from
	r.Floats = r.Floats[from:to]
	if r.Histograms != nil {
		r.Histograms = r.Histograms[from:to]
	}
}

// trim takes the steps without a point off both ends.
func (r *Row) trim() {
	s := r.stretch()
	for !s.empty() && !r.Has(s.from) {
		s.from++
	}
	for !s.empty() && !r.Has(s.to-1) {
		s.to--
	}
	if s.steps() < len(r.Floats) {
		r.narrow(s)
	}
}

// erase takes all points off the row.
func (r *Row) erase() {
	r.Floats = append(r.Floats[:0], Absent)
	r.Histograms = nil
}

// put copies the steps of part, which lies within the row's stretch.
func (r *Row) put(part *Row) {
	copy(r.Floats[part.First-r.First:], part.Floats)
	if part.Histograms == nil {
		return
	}
	if r.Histograms == nil {
		r.Histograms = emptyHistograms(len(r.Floats))
	}
	copy(r.Histograms[part.First-r.First:], part.Histograms)
}

// between yields the stretches with points that holes of at least holeMin steps divide.
func (r *Row) between(holeMin int) iter.Seq[stretch] {
	return func(yield func(stretch) bool) {
		var s stretch
		for k, v := range r.Floats {
			step := r.First + k
			switch {
			case IsAbsent(v) && r.Histogram(step) == nil:
				continue
			case s.empty():
				s.from = step
			case step-s.to >= holeMin:
				if !yield(s) {
					return
				}
				s.from = step
			}
			s.to = step + 1
		}
		if !s.empty() {
			yield(s)
		}
	}
}

// counts returns how many floats and histograms the row has.
func (r *Row) counts() (floats, histograms int) {
	for _, h := range r.Histograms {
		if h != nil {
			histograms++
		}
	}
	return int(present(r.Floats)), histograms
}
