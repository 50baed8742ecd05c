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

// An import of dense samples would hold hundreds of megabytes until then. Its epoch is frozen once it is
// denseAhead of the clock, has denseBytes, and its series are so long that longer ones would save no work.
const (
	denseAhead       = 5 * time.Minute
	denseBytes       = 32 << 20
	denseSeriesBytes = 8 << 10
)

// epochState is what is known of the open epoch.
type epochState struct {
	age    time.Duration
	bytes  int64
	series int64                // in memory, of any epoch
	span   time.Duration        // from its first sample to its last
	spread func() time.Duration // see head.Epoch; at most about span
}

// stateOf returns what is known of an epoch at a moment.
func (es *epochs) stateOf(e *view.OpenEpoch, now time.Time) epochState {
	s := epochState{age: now.Sub(e.Opened), bytes: e.Bytes(), series: es.room.series.Load(), spread: e.Spread}
	if first, last := e.Range(); first <= last {
		s.span = time.Duration(min(last-first, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
	}
	return s
}

// due reports whether the epoch is to be frozen.
func (e epochState) due(ageMax time.Duration, bytesMax int64) bool {
	if e.age >= ageMax || e.bytes >= bytesMax || e.isDenseImport() {
		return true
	}
	for _, m := range aheadMax {
		if e.age >= m.clock && e.span-e.age >= m.data && e.spread()-e.age >= m.data {
			return true
		}
	}
	return false
}

// isDenseImport leaves longer spans to aheadMax: each of their flushes may write to many partitions.
func (e epochState) isDenseImport() bool {
	long := e.series > 0 && e.bytes >= max(denseBytes, e.series*denseSeriesBytes)
	return long && e.span < compact.SealEvery && e.spread()-e.age >= denseAhead
}

// halfway reports whether the epoch has half the age or the size at which it is
// frozen.
func (e epochState) halfway(ageMax time.Duration, bytesMax int64) bool {
	return e.age >= ageMax/2 || e.bytes >= bytesMax/2
}
