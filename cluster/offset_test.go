package cluster

import (
	"testing"
	"time"
)

func TestAnOffsetLeavesOutTheWayAndSlowHeartbeats(t *testing.T) {
	const ahead, way = 12 * time.Millisecond, 35 * time.Millisecond
	var here, there offset
	here.take(ahead-way, nil)
	if here.measured() != nil {
		t.Error("one direction gives an offset")
	}
	for _, late := range []time.Duration{0, time.Second, 80 * time.Millisecond} {
		there.take(-ahead-way-late/2, here.best())
		here.take(ahead-way-late, there.best())
		if *here.measured() != ahead || *there.measured() != -ahead {
			t.Errorf("the offsets are %s and %s", *here.measured(), *there.measured())
		}
	}
}

func TestTheMedianNeedsMostClocks(t *testing.T) {
	at := func(offset time.Duration) Member { return Member{Offset: &offset} }
	members := []Member{at(0), at(-30), at(-10), {}, {}, {State: Down, Offset: new(time.Hour)}, {State: Suspect}}
	if ahead, known := AheadOfMedian(members); ahead != 10 || !known {
		t.Errorf("got %d, %v", ahead, known)
	}
	if _, known := AheadOfMedian(members[1:]); known {
		t.Error("two of four clocks give a median")
	}
}
