package writers

import "math/bits"

// All times are milliseconds.
const (
	// turnsMin lets a replaced process export once more, and again when it shuts down.
	turnsMin = 3
	// One turn is enough after an overlap of longOverlap and of longOverlapExports intervals. A short range has no more turns.
	longOverlap        = 10 * 60 * 1000
	longOverlapExports = 5
	// PauseMax is how far apart two turns of the same writers may be.
	PauseMax = 2 * 60 * 60 * 1000
)

// Sighting is a series with several writers.
type Sighting struct {
	Metric string
	Job    string // It may be unknown.
	At     int64
}

// Turns follows the start timestamps of one series. A turn is a sample of an older process after one of a younger process,
// with a fall of the value at it or since the turn before. Two collectors on one target have two starts, but no such fall.
// The zero value works.
type Turns struct {
	current, previous run
	fell              bool // at a change of the start, since the last turn
	overlap           overlap
}

// run is consecutive samples with one start, with the time and the value of the last one.
type run struct {
	start, at int64
	value     float64
}

// overlap is the turns of processes that run at the same time.
type overlap struct {
	younger int64 // the start that the first turn has left
	awaited int64 // a start to which a turn has gone back
	last    int64 // the time of the last turn
	turns   uint
	recurs  bool // Another turn has gone back to awaited. The starts of deltas never recur.
}

// Add takes the next sample in order of time, and reports whether it shows several writers. A start of 0 is unknown.
func (t *Turns) Add(start, at int64, value float64) bool {
	if start == 0 {
		return false
	}
	left, before := t.current, t.previous
	t.current = run{start, at, value}
	if start == left.start {
		return false
	}
	t.previous = left
	t.fell = t.fell || value < left.value
	returns := start == before.start
	if returns && value < before.value { // The counter was really reset, which every collector on its target sees.
		t.fell = false
	}
	if start > left.start || !t.fell {
		return false
	}
	t.fell = false
	t.overlap.add(start, left.start, at)
	isLong := returns && at-left.start > max(longOverlap, longOverlapExports*(at-before.at))
	return isLong || t.overlap.turns >= turnsMin && t.overlap.recurs
}

func (o *overlap) add(older, younger, at int64) {
	// In the next rolling update, the younger process of the last one is the older process.
	if older >= o.younger || at-o.last > PauseMax {
		*o = overlap{younger: younger}
	}
	o.turns++
	o.last = at
	o.recurs = o.recurs || older == o.awaited
	if bits.OnesCount(o.turns) == 1 { // Each wait is twice as long, so it outlasts a cycle of any number of writers.
		o.awaited = older
	}
}
