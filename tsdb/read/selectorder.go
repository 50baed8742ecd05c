package read

import (
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
)

// Queries need their series sorted by labels, as labels.Compare sorts them. Most stored series are in that order already.
// But compacted ("sealed") data keeps the buckets of each histogram together, as if le were the last label:
//
//	stored:       {le="1", pod="a"} {le="2", pod="a"} {le="1", pod="b"} {le="2", pod="b"}
//	label order:  {le="1", pod="a"} {le="1", pod="b"} {le="2", pod="a"} {le="2", pod="b"}
//
// This file restores label order without a full sort. Neighbours that agree in all labels before le are called a run,
// and a value of le is called a bound. A stable sort of each run by its bounds is enough.

// labelSorter sorts the label sets that a selector has found in one block of data. It keeps its memory for the next call.
type labelSorter struct {
	order   []int32          // the positions of the sets, once sorted
	byBound []int32          // the same, sorted only by le
	run     []int32          // of each set: the position at which its run begins
	bound   []int32          // of each set: the number of its value of le
	next    []int32          // where a counting sort puts the next set of a bound, or of a run
	numbers map[string]int32 // of the values of le
	bounds  []string         // by number
	sets    []labels.Labels  // scratch of apply, like ids
	ids     []uint32
}

// sort sorts sets together with ids, the numbers of their series, and reports whether the sets are distinct.
// Equal sets keep their order. If the quick way for sealed data fails, a full sort follows.
func (s *labelSorter) sort(sets []labels.Labels, ids []uint32, sealed bool) (distinct bool) {
	if ascends(sets) {
		return true
	}
	if sealed {
		s.orderByBounds(sets)
		if s.apply(sets, ids); s.ascendsInRuns(sets) {
			return true
		}
	}
	s.order = resized(s.order, len(sets))
	for i := range s.order {
		s.order[i] = int32(i)
	}
	slices.SortStableFunc(s.order, func(x, y int32) int { return labels.Compare(sets[x], sets[y]) })
	s.apply(sets, ids)
	return ascends(sets)
}

// ascends reports whether each set is above the one before.
func ascends(sets []labels.Labels) bool {
	for i := 1; i < len(sets); i++ {
		if labels.Compare(sets[i-1], sets[i]) >= 0 {
			return false
		}
	}
	return true
}

// ascendsInRuns is ascends after orderByBounds. Within a run it compares only the labels from le on.
func (s *labelSorter) ascendsInRuns(sets []labels.Labels) bool {
	shared := 0 // bytes before le
	for i, set := range sets {
		if int(s.run[i]) == i {
			shared = max(len(upToBound(textOf(set)))-1-len(labels.BucketLabel), 0)
			if i > 0 && labels.Compare(sets[i-1], set) >= 0 {
				return false
			}
		} else if labels.Compare(labelsFrom(sets[i-1], shared), labelsFrom(set, shared)) >= 0 {
			return false
		}
	}
	return true
}

// orderByBounds sets order by two stable counting sorts: by le, and then by run.
func (s *labelSorter) orderByBounds(sets []labels.Labels) {
	s.findRuns(sets)
	s.next = resized(s.next, len(s.bounds))
	clear(s.next)
	for _, number := range s.bound {
		s.next[number]++
	}
	slices.Sort(s.bounds)
	at := int32(0)
	for _, bound := range s.bounds {
		next := &s.next[s.numbers[bound]]
		*next, at = at, at+*next
	}
	s.byBound = resized(s.byBound, len(sets))
	for i, number := range s.bound {
		s.byBound[s.next[number]] = int32(i)
		s.next[number]++
	}

	s.next = append(s.next[:0], s.run...)
	s.order = resized(s.order, len(sets))
	for _, i := range s.byBound {
		next := &s.next[s.run[i]]
		s.order[*next] = i
		*next++
	}
}

// findRuns fills run, bound and bounds. A set without le is a run of its own.
func (s *labelSorter) findRuns(sets []labels.Labels) {
	if s.numbers == nil {
		s.numbers = map[string]int32{}
	}
	clear(s.numbers)
	s.run, s.bound, s.bounds = resized(s.run, len(sets)), resized(s.bound, len(sets)), s.bounds[:0]
	var before string // what the sets of the present run have before their value of le
	var run, number int32
	for i, set := range sets {
		text := textOf(set)
		if before == "" || !strings.HasPrefix(text, before) {
			before, run = upToBound(text), int32(i)
		}
		bound := ""
		if before != "" {
			from, to := stringAt(text, len(before))
			bound = text[from:to]
		}
		if number++; int(number) >= len(s.bounds) || s.bounds[number] != bound { // Histograms repeat the same bounds.
			number = s.numberOf(bound)
		}
		s.run[i], s.bound[i] = run, number
	}
}

// numberOf returns the number of a value of le. A new value gets the next one.
func (s *labelSorter) numberOf(bound string) int32 {
	number, known := s.numbers[bound]
	if !known {
		number = int32(len(s.bounds))
		s.numbers[bound], s.bounds = number, append(s.bounds, bound)
	}
	return number
}

// upToBound returns the text of a label set up to its value of le, or "" if it has no such label.
func upToBound(text string) string {
	for at := 0; at < len(text); {
		from, to := stringAt(text, at)
		if text[from:to] == labels.BucketLabel {
			return text[:to]
		}
		_, at = stringAt(text, to)
	}
	return ""
}

// apply moves the sets and their ids to where order says.
func (s *labelSorter) apply(sets []labels.Labels, ids []uint32) {
	s.sets, s.ids = append(s.sets[:0], sets...), append(s.ids[:0], ids...)
	for to, from := range s.order {
		sets[to], ids[to] = s.sets[from], s.ids[from]
	}
}

// resized returns n numbers with undefined contents, in the memory of list if that is large enough.
func resized(list []int32, n int) []int32 { return slices.Grow(list[:0], n)[:n] }
