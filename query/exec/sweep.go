package exec

import (
	"math"
	"slices"
)

// sweep tells, step after step, which of many stretches have the step. Operators that go
// step by step look only at those.
type sweep struct {
	ends    []int32  // of each stretch
	waiting []uint64 // the first step in the upper half and the number in the lower, ascending
	begun   int      // how many of waiting
	active  []int32
	spare   []int32
	ending  int // the first step that one of active lacks
}

// reset begins a sweep over n stretches, none of them empty.
func (s *sweep) reset(n int, stretchOf func(i int) stretch) {
	*s = sweep{ends: slices.Grow(s.ends[:0], n), waiting: slices.Grow(s.waiting[:0], n), active: s.active[:0], spare: s.spare}
	for i := range n {
		own := stretchOf(i)
		s.ends = append(s.ends, int32(own.to))
		s.waiting = append(s.waiting, uint64(own.from)<<32|uint64(i))
	}
	slices.Sort(s.waiting)
}

// advance returns the numbers of the stretches that have a step, ascending. It is called
// for each step in order, at least from the first stretch on.
func (s *sweep) advance(step int) []int32 {
	before := s.begun
	for s.begun < len(s.waiting) && int(s.waiting[s.begun]>>32) == step {
		s.begun++
	}
	fresh, old := s.waiting[before:s.begun], s.active
	if len(fresh) == 0 && step < s.ending {
		return old
	}
	s.active, s.spare = slices.Grow(s.spare[:0], len(fresh)+len(old)), old
	s.ending = math.MaxInt
	for len(fresh)+len(old) > 0 {
		var i int32
		if len(old) == 0 || len(fresh) > 0 && int32(fresh[0]) < old[0] {
			i, fresh = int32(fresh[0]), fresh[1:]
		} else {
			i, old = old[0], old[1:]
		}
		if end := int(s.ends[i]); end > step {
			s.active = append(s.active, i)
			s.ending = min(s.ending, end)
		}
	}
	return s.active
}
