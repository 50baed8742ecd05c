package exec

import (
	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/query/exec/window"
)

// looks are the windows at which a selector looks: n, each as long as span, that end
// at start and every step after it.
type looks struct {
	start, step int64
	n           int
	span        int64
}

// end returns the time at which the window of a step ends.
func (l looks) end(step int) int64 { return l.start + int64(step)*l.step }

// touching returns the steps whose windows have a time from first to last. Windows that do not move
// all count.
func (l looks) touching(first, last int64) stretch {
	s := stretch{0, l.n}
	if l.n <= 1 || l.step <= 0 {
		return s
	}
	if first > l.start {
		s.from = int(min((first-l.start-1)/l.step+1, int64(l.n)))
	}
	if last <= l.end(l.n-1)-l.span {
		s.to = int(max(0, (last+l.span-l.start+l.step-1)/l.step))
	}
	return s
}

// reachOfFloats returns the steps that may see one of the samples.
func (l looks) reachOfFloats(s *window.Samples) stretch {
	if len(s.Times) == 0 {
		return stretch{}
	}
	return l.touching(s.Time(0), s.Time(len(s.Times)-1))
}

// reach returns the steps that may see a float or a histogram of c.
func (l looks) reach(c *chunks.Columns) stretch {
	floats := samplesOf(c)
	s := l.reachOfFloats(&floats)
	if n := len(c.Histograms); n > 0 {
		s = s.hull(l.touching(c.Histograms[0].Time, c.Histograms[n-1].Time))
	}
	return s
}
