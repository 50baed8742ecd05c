package retention

import (
	"testing"
	"time"
)

// shortened returns a store at its size. 26 of its days wait for the grace of a shorter retention.
func shortened(t *testing.T) *sizedWorld {
	w := newSizedWorld(t, day)
	w.policy.Keep = 3 * day
	w.restart()
	return w
}

func TestAFloodDoesNotEndTheGraceOfAShorterRetention(t *testing.T) {
	for _, flood := range []uint64{2000, 2700} { // The second also pushes out a day that the policy keeps.
		w := shortened(t)
		w.today().Bytes += flood
		w.expect(time.Minute, 30, 27)
		w.policy = Policy{BytesMax: 6000, Grace: day}
		w.restart()
		w.expect(2*day, 30, 0)
	}
}

func TestDisplacedDaysSpendTheAllowance(t *testing.T) {
	w := shortened(t)
	for _, stored := range []int{29, 28, 28} {
		w.today().Bytes += 100
		w.after(t, w.job, time.Minute, stored)
	}
}

func TestACorrectionDisplacesNothing(t *testing.T) {
	w := shortened(t)
	w.correcting = true
	w.today().Bytes += 100
	w.after(t, w.job, time.Minute, 30)
}

func TestATightDiskTakesDisplacedDays(t *testing.T) {
	w := shortened(t)
	w.today().Bytes += 2000
	w.disk.Store(5100)
	w.after(t, w.job, time.Minute, 10)
	if forced := w.job.History().Guard.Forced; forced.Partitions != 20 {
		t.Errorf("the forced drop is reported as %+v", forced)
	}
}
