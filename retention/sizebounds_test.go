package retention

import (
	"testing"
	"time"
)

// measuredStore runs a function after it has measured its partitions.
type measuredStore struct {
	Store
	then func()
}

func (s measuredStore) Partitions() ([]Partition, error) {
	defer s.then()
	return s.Store.Partitions()
}

func TestACorrectionThatBeginsOrEndsDuringAStepEvictsNothing(t *testing.T) {
	for _, begins := range []bool{false, true} {
		for _, w := range []*sizedWorld{newSizedWorld(t, day), shortened(t)} {
			w.correcting = !begins
			w.today().Bytes += 100 // The step measures the duplicated samples.
			w.job.store = measuredStore{w, func() { w.correcting = begins }}
			w.after(t, w.job, time.Minute, 30)
		}
	}
}

func TestOnlyAFullDiskEndsTheGraceOfALargerSize(t *testing.T) {
	w := newSizedWorld(t, day)
	w.job.SetPolicy(Policy{BytesMax: 500, Grace: day})
	w.disk.Store(3001)
	w.expect(time.Minute, 30, 25)
	w.full = true
	w.expect(time.Minute, 5, 0)
}

func TestATightDiskCountsWhatEachDroppedDayFrees(t *testing.T) {
	w := newSizedWorld(t, day)
	w.parts[1].Bytes, w.parts[1].Temporary = 500, 400
	w.today().Bytes += 2000
	lacking := totalBytes(w.parts[:2])
	w.disk.Store(int64(totalBytes(w.parts) + diskMargin(w.policy.BytesMax) + w.job.around.compactionMargin(w.parts) - lacking))
	w.expect(0, 28, 18)
}
