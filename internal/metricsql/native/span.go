package native

import "slices"

// Span is where the window of one step lies among the samples of a series.
type Span struct {
	Opens, Closes int64
	// The window has the samples [From, To).
	From, To int
	// Earlier and Later say that the range has a sample before the window, and one after it.
	Earlier, Later bool
	// Joined says that no sample is missing between the earlier one and the window.
	Joined bool
	// Continues says that the series has not ended within the window.
	Continues bool
}

// Locate returns the span of the window that ends at closes, and has the samples [from, to) unless it widens.
func (w *Window) Locate(times []int64, closes int64, from, to int) Span {
	s := Span{Opens: closes - w.Width, Closes: closes, From: from, To: to}
	oldest, newest := s.Opens-w.Before, closes+w.Ahead
	if to-from < w.samplesMin() && w.Widens {
		s.Opens = closes - w.widened(intervalAt(times, to, oldest, newest))
		for s.From > 0 && times[s.From-1] > s.Opens {
			s.From--
		}
	}
	s.Earlier = s.From > 0 && times[s.From-1] > oldest
	s.Later = to < len(times) && times[to] <= newest
	if s.Earlier {
		age := s.Opens - times[s.From-1]
		s.Joined = w.joinsAtOnce(times, s.From, age, newest) || w.Near == 0 && age < Tolerance(intervalAt(times, s.From, oldest, newest))
	}
	s.Continues = s.Later
	// The steps of a rule's subquery cannot look ahead. Their series end when a sample is overdue.
	if blind := w.Ahead == 0 && w.Near == 0; blind && to > 0 {
		s.Continues = closes-times[to-1] < Tolerance(intervalAt(times, to, oldest, newest))
	}
	if s.From == s.To && s.Joined && s.Continues {
		// If the margin is too short to show the changes, the zeros between them would be all that a graph has.
		interval := intervalAt(times, to, oldest, newest)
		s.Continues = interval <= w.Before && (!w.Widens || interval <= closes-s.Opens)
	}
	return s
}

// widened returns the width for an interval. It leaves half of the margin for the sample before the window.
func (w *Window) widened(interval int64) int64 {
	return min(max(w.Width, Tolerance(interval)), w.Width+w.Widening())
}

// samplesMin is how many samples show that a window is long enough.
func (w *Window) samplesMin() int {
	if w.Widens {
		return 3
	}
	return 1
}

// joinsAtOnce reports whether sample from-1, which lies age before the window, joins it without an estimate of the interval.
func (w *Window) joinsAtOnce(times []int64, from int, age, newest int64) bool {
	if w.Near > 0 {
		return age < w.Near
	}
	return from+1 < len(times) && times[from+1] <= newest && age < times[from+1]-times[from]
}

// neighbours is how many distances on each side of a sample tell the interval.
const neighbours = 3

// intervalAt returns the median distance of the samples in (oldest, newest] around position at, or 0 if there is none.
// VictoriaMetrics looks at the end of the query instead, which would make a step depend on the other steps.
func intervalAt(times []int64, at int, oldest, newest int64) int64 {
	distances := make([]int64, 0, 2*neighbours+1)
	for k := max(at-neighbours, 1); k <= min(at+neighbours, len(times)-1); k++ {
		if times[k-1] > oldest && times[k] <= newest {
			distances = append(distances, times[k]-times[k-1])
		}
	}
	if len(distances) == 0 {
		return 0
	}
	slices.Sort(distances)
	return distances[(len(distances)-1)/2]
}

// Tolerance returns how far apart two samples may be before one counts as missing. Short intervals vary more.
func Tolerance(interval int64) int64 {
	limit := int64(2000)
	for _, eighths := range [...]int64{40, 24, 16, 12, 10} {
		if interval <= limit {
			return interval * eighths / 8
		}
		limit *= 2
	}
	return interval * 9 / 8
}

// SpansPauses reports whether what has changed during a pause of a series counts after it.
func (f *Function) SpansPauses() bool { return f.Form == Change || f.FromZero }

// First returns the position of the sample with which the last one of the window is compared.
func (w *Window) First(s Span) int {
	first := s.From
	if s.Joined || s.Earlier && w.SpansPauses() {
		first--
	}
	if w.Form == LastSlope || w.Form == LastChange {
		return max(first, s.To-2)
	}
	return first
}
