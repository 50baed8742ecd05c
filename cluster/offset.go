package cluster

import (
	"slices"
	"time"
)

// offsetBeats is how many heartbeats in each direction an offset is taken from.
const offsetBeats = 5

// offset measures another node's clock. A heartbeat shows by how much its sender's clock is ahead,
// less its way. The receiver's next one reports that, and half the difference of both directions is
// free of the way, if that is equally long in both.
type offset struct {
	ahead  [offsetBeats]time.Duration // of the last heartbeats
	beats  int
	behind *int64 // the other node's best, in microseconds; nil: its version does not tell
}

func (o *offset) take(ahead time.Duration, behind *int64) {
	o.ahead[o.beats%offsetBeats] = ahead
	o.beats++
	o.behind = behind
}

// best returns what the quickest of the last heartbeats has shown, in microseconds, or nil.
func (o *offset) best() *int64 {
	if o.beats == 0 {
		return nil
	}
	return new(slices.Max(o.ahead[:min(o.beats, offsetBeats)]).Microseconds())
}

// measured returns how far the other clock is ahead, or nil.
func (o *offset) measured() *time.Duration {
	if o.behind == nil {
		return nil
	}
	return new(time.Duration(*o.best()-*o.behind) * time.Microsecond / 2)
}

// AheadOfMedian returns how far this node's clock is ahead of the median of the members that are up.
// Members has this node. The result is known if most of those clocks are measured.
func AheadOfMedian(members []Member) (ahead time.Duration, known bool) {
	var offsets []time.Duration
	up := 0
	for _, m := range members {
		if m.State != Up {
			continue
		}
		up++
		if m.Offset != nil {
			offsets = append(offsets, *m.Offset)
		}
	}
	n := len(offsets)
	if 2*n <= up {
		return 0, false
	}
	slices.Sort(offsets)
	return -(offsets[(n-1)/2] + offsets[n/2]) / 2, true
}
