package exec

import "github.com/varve-db/varve/chunks/column"

// A function such as rate first finds which samples lie in the window of each step. Those bounds depend only on the
// timestamps, which all series of a target share. So a worker keeps the bounds for the next series.
//
// Two pods with the same instance label differ only after le, so their buckets come by turns. Once a worker has seen
// that, it keeps the bounds of both.

// evenTimes stands for timestamps that are exactly evenly spaced. Its zero value stands for any others.
type evenTimes struct {
	rhythm column.Rhythm
	count  int
}

// locateFloats sets the worker's bounds to the windows of some steps over s, unless it has them already.
func (f *rangeFunction) locateFloats(sc *rangeScratch, s *samples, own stretch) {
	if s.alike != 0 && s.alike == sc.alike {
		return
	}
	var times evenTimes
	if s.alike != 0 && s.Rhythm.Exact() {
		times = evenTimes{s.Rhythm, len(s.Times)}
	}
	returns := times.count > 0 && times == sc.earlierTimes
	isKept := returns && sc.byTurns
	sc.byTurns = sc.byTurns || returns
	if sc.byTurns {
		sc.bounds, sc.earlier = sc.earlier, sc.bounds
	}
	sc.alike, sc.times, sc.earlierTimes = s.alike, times, sc.times
	if !isKept {
		f.locate(&sc.bounds, &s.Samples, own)
	}
}
