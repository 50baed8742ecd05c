package head

import (
	"sort"

	"github.com/varve-db/varve/index"
)

// Starts are the start timestamps of an open chunk's samples, which its bytes do not have.
type Starts struct {
	earlier []startRun // ascending
	latest  int64      // of the samples behind all earlier runs
}

// startRun says that the samples up to a timestamp have a start, unless an earlier run covers them.
type startRun struct{ through, start int64 }

const startRunBytes = 16

// Shared returns the start of all samples, if they have the same.
func (s Starts) Shared() (start int64, shared bool) { return s.latest, len(s.earlier) == 0 }

// None reports whether no sample has a start.
func (s Starts) None() bool { return s.latest == 0 && len(s.earlier) == 0 }

// AppendFor appends the start of each of the ascending timestamps to dst. There is at least one.
func (s Starts) AppendFor(dst, times []int64) []int64 {
	first := sort.Search(len(s.earlier), func(i int) bool { return s.earlier[i].through >= times[0] })
	for runs := s.earlier[first:]; len(runs) > 0 && len(times) > 0; runs = runs[1:] {
		for ; len(times) > 0 && times[0] <= runs[0].through; times = times[1:] {
			dst = append(dst, runs[0].start)
		}
	}
	for range times {
		dst = append(dst, s.latest)
	}
	return dst
}

// startOf returns the start timestamp of the last sample in the open chunk at position i.
func (s *stripe) startOf(i uint32) int64 {
	if s.starts == nil {
		return 0
	}
	return s.starts[i]
}

// startsOf returns those of the open chunk at position i.
func (s *stripe) startsOf(i uint32) (starts Starts) {
	if s.starts == nil {
		return starts
	}
	starts.latest = s.starts[i]
	if x := s.extra[i]; x != nil {
		starts.earlier = x.starts
	}
	return starts
}

// changeStart sets the start timestamp of the next samples in the open chunk at position i, as after
// a restart of their sender. The caller holds mu.
func (s *stripe) changeStart(e *Epoch, i uint32, start int64) {
	if s.starts == nil {
		s.starts = new([index.PageRefs]int64)
		e.stripeBytes.Add(index.PageRefs * 8)
	}
	if c := &s.open[i]; c.count > 0 {
		x := s.extraOf(e, i)
		before := cap(x.starts)
		x.starts = append(x.starts, startRun{through: c.state.Time, start: s.starts[i]})
		if grown := cap(x.starts) - before; grown > 0 {
			e.extraBytes.Add(startRunBytes * int64(grown))
		}
	}
	s.starts[i] = start
}
