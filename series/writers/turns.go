package writers

import "math/bits"

// All times are milliseconds.
const (
	// turnsMin lets a replaced process export once more, and again when it shuts down.
	turnsMin = 3
	// One turn is enough after an overlap of longOverlap and of longOverlapExports intervals. A short range has no more turns.
	longOverlap        = 10 * 60 * 1000
	longOverlapExports = 5
	// jitterMax is by how much one process may vary its start, if it derives the start from its uptime.
	jitterMax = 2000
	// PauseMax is how far apart two turns of the same writers may be.
	PauseMax = 2 * 60 * 60 * 1000
)

// Sighting is a series with several writers.
type Sighting struct {
	Metric string
	Job    string // It may be unknown.
	// Attributes name the resource attributes in which the writers differ, if any are known.
	Attributes []string
	At         int64
}

// Turns follows the start timestamps of one series. A turn is a sample of an older process after one of a younger process.
// The zero value works.
type Turns struct {
	current, previous run
	overlap           overlap
}

// run is consecutive samples with one start.
type run struct{ start, first, last int64 }

// overlap is the turns of processes that run at the same time.
type overlap struct {
	younger int64 // the start that the first turn has left
	awaited int64 // a start to which a turn has gone back
	last    int64 // the time of the last turn
	turns   uint
	recurs  bool // Another turn has gone back to awaited. The starts of deltas never recur.
}

// Add takes a sample, in any order, and reports whether it shows several writers. A start of 0 is unknown.
// Distinct says that more than the start suggests another process, such as a falling value.
func (t *Turns) Add(start, at int64, distinct bool) bool {
	if start == t.current.start {
		t.current.last = max(t.current.last, at)
		return false
	}
	return t.change(start, at, distinct)
}

// change is Add for another start than the current one.
func (t *Turns) change(start, at int64, distinct bool) bool {
	if start == 0 {
		return false
	}
	left, before := t.current, t.previous
	late := left.start != 0 && at < left.last
	if !late {
		t.previous, t.current = left, run{start, at, at}
	}
	older, younger := min(start, left.start), max(start, left.start)
	olderFollows := start == older && at >= left.first // A replayed queue ends before its successor begins.
	youngerPrecedes := start == younger && late
	isTurn := left.start != 0 && (olderFollows || youngerPrecedes)
	isJitter := !distinct && younger-older <= jitterMax
	isRetry := at <= t.overlap.last
	if !isTurn || isJitter || isRetry {
		return false
	}
	t.overlap.add(older, younger, at)
	returns := !late && start == before.start
	isLong := returns && at-younger > max(longOverlap, longOverlapExports*(at-before.last))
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
