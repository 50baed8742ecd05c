package tsdb

import (
	"math"
	"time"

	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/view"
)

// Samples that arrive faster than the clock goes, as in an import or when a sender
// catches up, are not kept in memory as long as others: queries for hours would
// read them slowly. An epoch that is ahead of the clock by so much data time is
// frozen after so much time of the clock.
var aheadMax = [...]struct{ data, clock time.Duration }{
	{compact.SealEvery, 5 * time.Second},
	{compact.SealAhead, 30 * time.Second},
}

// epochState is what is known of the open epoch.
type epochState struct {
	age    time.Duration
	bytes  int64
	span   time.Duration        // from its first sample to its last
	spread func() time.Duration // see head.Epoch; at most about span
}

// stateOf returns what is known of an epoch at a moment.
func stateOf(e *view.OpenEpoch, now time.Time) epochState {
	s := epochState{age: now.Sub(e.Opened), bytes: e.Bytes(), spread: e.Spread}
	if first, last := e.Range(); first <= last {
		s.span = time.Duration(min(last-first, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
	}
	return s
}

// due reports whether the epoch is to be frozen.
func (e epochState) due(ageMax time.Duration, bytesMax int64) bool {
	if e.age >= ageMax || e.bytes >= bytesMax {
		return true
	}
	for _, m := range aheadMax {
		if e.age >= m.clock && e.span-e.age >= m.data && e.spread()-e.age >= m.data {
			return true
		}
	}
	return false
}

// halfway reports whether the epoch has half the age or the size at which it is
// frozen.
func (e epochState) halfway(ageMax time.Duration, bytesMax int64) bool {
	return e.age >= ageMax/2 || e.bytes >= bytesMax/2
}
