package retention

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/varve-db/varve/internal/bubble"
)

// sizedWorld has 30 days of 100 bytes, and is at its size.
type sizedWorld struct {
	*keptWorld
	t          *testing.T
	job        *Job
	policy     Policy
	disk       atomic.Int64 // above the reserve, with the partitions
	correcting bool
	compacting []Partition
}

func newSizedWorld(t *testing.T, grace time.Duration) *sizedWorld {
	p := Policy{BytesMax: 3000, Grace: grace}
	w := &sizedWorld{keptWorld: newKeptWorld(p), t: t, policy: p}
	w.disk.Store(1e9)
	w.restart()
	return w
}

func (w *sizedWorld) restart() {
	o := w.options(w.policy)
	o.Around = Surroundings{
		Correcting: func() bool { return w.correcting },
		Spare:      func() (int64, bool) { return w.disk.Load() - int64(totalBytes(w.parts)), true },
		Compact:    func(parts []Partition) { w.compacting = parts },
	}
	w.job = New(w, o)
	w.step(w.t, w.job)
}

func (w *sizedWorld) today() *Partition { return &w.parts[len(w.parts)-1] }

// expect takes a step d later, and checks the stored partitions and those of which the alert tells.
func (w *sizedWorld) expect(d time.Duration, stored, waiting int) {
	w.t.Helper()
	w.after(w.t, w.job, d, stored)
	if got := int(testutil.ToFloat64(w.job.metrics.gracePartitions)); got != waiting {
		w.t.Fatalf("%d partitions wait at %s, want %d\n%s", got, w.wall, waiting, &w.log)
	}
}

func TestTemporaryBytesEvictNothing(t *testing.T) {
	for _, grace := range []time.Duration{0, day} {
		w := newSizedWorld(t, grace)
		for i := range w.parts {
			w.parts[i].Bytes, w.parts[i].Temporary = 150, 50
		}
		w.today().Bytes, w.today().Temporary = 900, 800
		w.expect(time.Minute, 30, 0)
		w.expect(2*day, 30, 0)
		if len(w.compacting) != 1 || w.compacting[0] != *w.today() {
			t.Errorf("compacted early: %v", w.compacting)
		}
	}
}

func TestACorrectionEvictsNothing(t *testing.T) {
	for _, grace := range []time.Duration{0, day} {
		w := newSizedWorld(t, grace)
		w.correcting, w.parts[20].Bytes = true, 200
		w.expect(time.Minute, 30, 0)
		w.correcting = false
		w.expect(time.Minute, 29, 0)
	}
}

func TestAStoreAtItsSizeNeverWarns(t *testing.T) {
	for name, bytesOf := range map[string]func(n int) uint64{
		"even days":       func(int) uint64 { return 100 },
		"busy weekdays":   func(n int) uint64 { return []uint64{120, 120, 120, 120, 120, 70, 70}[n%7] },
		"a growing fleet": func(n int) uint64 { return uint64(100 + 2*(n-30)) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newSizedWorld(t, day)
			for n := 30; n < 120; n++ {
				w.parts = append(w.parts, window(n, bytesOf(n)))
				w.pass(day + time.Duration(n%2*2-1)*time.Hour/2)
				w.restart()
				if totalBytes(w.parts) > 3000 || strings.Contains(w.log.String(), "WARN") {
					t.Fatalf("day %d has %d bytes:\n%s", n, totalBytes(w.parts), &w.log)
				}
			}
		})
	}
}

func TestSmallOldDaysGoFasterForAUsualDay(t *testing.T) {
	for _, c := range []struct {
		oldBytes, todayBytes uint64
		stored, waiting      int
	}{{20, 100, 95, 0}, {40, 320, 100, 8}, {2, 100, 100, 50}} {
		w := newSizedWorld(t, day)
		w.parts = nil
		w.fill(-70, 30)
		for i := range 90 {
			w.parts[i].Bytes = c.oldBytes
		}
		w.today().Bytes = 0
		w.policy.BytesMax = totalBytes(w.parts)
		w.saved.Policy = w.policy
		w.restart()
		w.today().Bytes = c.todayBytes
		w.expect(time.Minute, c.stored, c.waiting)
	}
}

func TestALargeEvictionWaitsThroughRestarts(t *testing.T) {
	w := newSizedWorld(t, day)
	w.today().Bytes += 2000
	w.expect(0, 30, 20)
	w.expect(12*time.Hour, 30, 20)
	if n := strings.Count(w.log.String(), "unusually much"); n != 1 {
		t.Errorf("the log warns %d times", n)
	}
	w.restart()
	w.expect(12*time.Hour-time.Second, 30, 20)
	w.expect(time.Second, 10, 0)
	w.fill(30, 31)
	w.expect(time.Minute, 10, 0)
	w.today().Bytes += 500
	w.expect(time.Minute, 10, 5)
}

func TestASlowFloodSpendsTheAllowanceOnce(t *testing.T) {
	w := newSizedWorld(t, day)
	for range 12 {
		w.today().Bytes += 100
		w.pass(10 * time.Minute)
		w.restart()
	}
	w.expect(0, 28, 10)
}

func TestAnAnnouncedDayWaitsForItsTime(t *testing.T) {
	w := newSizedWorld(t, day)
	w.today().Bytes += 200
	w.expect(0, 28, 0)
	w.today().Bytes += 100
	w.expect(0, 28, 1)
	w.expect(23*time.Hour, 28, 1)
	w.expect(time.Hour, 27, 0)
}

func TestTheOperatorEndsTheWait(t *testing.T) {
	for name, c := range map[string]struct {
		act    func(w *sizedWorld)
		stored int
	}{
		"a larger size":  {func(w *sizedWorld) { w.job.SetPolicy(Policy{BytesMax: 5000, Grace: day}) }, 30},
		"no size":        {func(w *sizedWorld) { w.job.SetPolicy(Policy{Grace: day}) }, 30},
		"no grace":       {func(w *sizedWorld) { w.job.SetPolicy(Policy{BytesMax: 3000}) }, 10},
		"a deletion":     {func(w *sizedWorld) { w.today().Bytes = 100 }, 30},
		"most of it too": {func(w *sizedWorld) { w.today().Bytes = 200 }, 29},
	} {
		t.Run(name, func(t *testing.T) {
			w := newSizedWorld(t, day)
			w.today().Bytes += 2000
			w.expect(0, 30, 20)
			c.act(w)
			w.expect(time.Minute, c.stored, 0)
			if w.saved.Guard.Waits() {
				t.Error("the next eviction would inherit this grace")
			}
		})
	}
}

func TestWithoutAGraceNewSamplesCountAtOnce(t *testing.T) {
	for grace, stored := range map[time.Duration]int{0: 29, day: 30} {
		w := newSizedWorld(t, grace)
		w.today().Bytes, w.today().Temporary = 150, 50
		w.expect(0, stored, 0)
	}
}

func TestATightDiskTakesOnlyWhatItNeeds(t *testing.T) {
	w := newSizedWorld(t, day)
	w.disk.Store(3001)
	w.expect(0, 30, 0) // The store fits its size.
	w.today().Bytes += 2000
	w.disk.Store(5100)
	w.expect(0, 27, 17)
	w.restart()
	want := Forced{At: w.wall.UTC(), Start: window(0, 0).Start, End: window(2, 0).End, Partitions: 3, Bytes: 300}
	if w.saved.Guard.Forced != want || testutil.ToFloat64(w.job.metrics.forcedPartitions) != 3 {
		t.Errorf("reported: %+v", w.saved.Guard.Forced)
	}
	w.correcting = true
	w.disk.Store(0)
	w.expect(0, 10, 0)
	w.expect(ForcedFor, 10, 0)
	if testutil.ToFloat64(w.job.metrics.forcedPartitions) != 0 {
		t.Error("the report does not end")
	}
}

func TestACompactionGetsItsSpaceOnce(t *testing.T) {
	w := newSizedWorld(t, day)
	w.today().Bytes, w.today().Temporary = 1100, 1000
	w.disk.Store(5000)
	w.job.around.Reserve = func() int64 { return 1000 }
	w.expect(0, 30, 0)
	w.job.around.Reserve = nil
	w.expect(0, 25, 0)
	w.job.around.Compacting = func() bool { return true }
	w.disk.Store(4000)
	w.expect(time.Second, 25, 0)
}

func TestTheGuardYieldsBetweenTwoSteps(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newSizedWorld(t, day)
		w.today().Bytes += 2000
		ctx, cancel := context.WithTimeout(t.Context(), 12*time.Second)
		defer cancel()
		time.AfterFunc(10*time.Second, func() { w.disk.Store(5100) })
		if err := w.job.Run(ctx); err != nil || len(w.parts) != 27 {
			t.Errorf("%d partitions are left: %v", len(w.parts), err)
		}
	})
}

func TestASmallerSizeOnAFullDiskDropsAtOnce(t *testing.T) {
	w := newSizedWorld(t, day)
	w.full = true
	w.job.SetPolicy(Policy{BytesMax: 500, Grace: day})
	w.expect(0, 5, 0)
}

func TestADoubtCountsOnlyWhatItHoldsBack(t *testing.T) {
	for keep, holds := range map[int]bool{0: false, 90: false, 31: true} {
		w := newKeptWorld(keepDays(keep))
		w.wall = w.wall.Add(63 * time.Hour)
		j := w.start(t, keepDays(keep))
		if got := testutil.ToFloat64(j.metrics.clockPartitions); got > 0 != holds || testutil.ToFloat64(j.metrics.clockAhead) == 0 {
			t.Errorf("with %d days, the doubt holds %v partitions", keep, got)
		}
	}
}

func TestAnotherGraceChangesNothingOnATightDisk(t *testing.T) {
	for name, c := range map[string]struct {
		temporary       uint64
		full            bool
		stored, waiting int
	}{"a flood fills the disk": {0, true, 26, 16}, "flushes nearly fill it": {2000, false, 10, 0}} {
		t.Run(name, func(t *testing.T) {
			w := newSizedWorld(t, day)
			w.job.SetPolicy(Policy{Keep: 365 * day, BytesMax: 3000, Grace: day})
			w.today().Bytes, w.today().Temporary, w.full = 2100, c.temporary, c.full
			w.disk.Store(5000)
			w.expect(0, c.stored, c.waiting)
			if got := w.saved.Guard.Forced.Partitions; got != 30-c.stored {
				t.Errorf("%d dropped partitions are reported", got)
			}
		})
	}
}

func TestALateFloodGetsItsOwnGrace(t *testing.T) {
	w := newSizedWorld(t, day)
	w.today().Bytes += 300
	w.expect(0, 30, 3)
	w.today().Bytes += 300
	w.expect(time.Hour, 30, 6)
	w.today().Bytes += 1000
	w.expect(22*time.Hour, 30, 16)
	w.after(t, w.job, time.Hour, 24)
	w.expect(time.Minute, 24, 10)
	w.today().Bytes += 100
	w.expect(day, 13, 0)
}

func TestAFollowersWaitEndsWithTheLeadersDrop(t *testing.T) {
	w := newSizedWorld(t, day)
	w.err = ErrElsewhere
	w.today().Bytes += 2000
	w.expect(0, 30, 20)
	w.expect(day, 30, 20)
	w.parts = w.parts[19:] // The leader has measured a little less.
	w.expect(time.Minute, 11, 0)
}

func TestWritesBorrowTheReserveWhileDaysCouldGo(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newSizedWorld(t, day)
		w.today().Bytes += 2000
		var loans []time.Duration
		w.job.around.LendReserve = func() func() {
			began := time.Now()
			return func() { loans = append(loans, time.Since(began)) }
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		time.AfterFunc(90500*time.Millisecond, func() { w.disk.Store(0) })
		if err := w.job.Run(ctx); err != nil || len(loans) != 1 || loans[0] != 92*time.Second {
			t.Errorf("the reserve was lent for %v: %v", loans, err)
		}
	})
}

func TestTheDiskIsWatchedBeforeTheSizeIsExceeded(t *testing.T) {
	w := newSizedWorld(t, day)
	if w.job.margin == 0 {
		t.Error("a flood could fill the disk before the next step")
	}
	w.disk.Store(3001)
	if w.expect(time.Second, 30, 0); w.job.margin > 0 {
		t.Error("the reserve stays lent although no day could go")
	}
}
