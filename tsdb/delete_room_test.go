package tsdb

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

// tightStore is a disk that only partitions fill.
type tightStore struct {
	*memkv.Store
	limit    int64 // above it, the reserve is in use
	reserve  int64
	pinned   bool // no space comes back, as under a snapshot
	peak     atomic.Int64
	lent     atomic.Bool
	switches atomic.Int64
}

func (s *tightStore) Disk() kv.Disk { return s }

func (s *tightStore) used() int64 {
	bytes, _ := s.Usage([]byte{keyspace.Partitions}, []byte{keyspace.Partitions + 1})
	s.peak.Store(max(s.peak.Load(), int64(bytes)))
	if s.pinned {
		return s.peak.Load()
	}
	return int64(bytes)
}

func (s *tightStore) Spare() (int64, bool) { return s.limit - s.used(), true }

func (s *tightStore) Reserve() int64 { return s.reserve }

func (s *tightStore) Measure() {}

func (s *tightStore) LendReserve() func() {
	s.lent.Store(true)
	return func() { s.lent.Store(false) }
}

func (s *tightStore) Apply(batch *kv.Batch, d kv.Durability) error {
	if s.used() > s.limit && !s.lent.Load() {
		return kv.ErrFull
	}
	for _, op := range batch.Ops() {
		if op.Key[0] == keyspace.Deletions {
			s.switches.Add(1)
		}
	}
	return s.Store.Apply(batch, d)
}

var firstSeries = Deletion{
	Selectors: [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "i", "0")}}, Min: math.MinInt64, Max: math.MaxInt64,
}

// openTight stores four pieces of over a MiB, and leaves room for so many more. They are days with windows, or
// generations of one day.
func openTight(t *testing.T, days bool, room float64) (db *DB, s *tightStore, piece int64) {
	s = &tightStore{Store: memkv.New(memkv.Options{}), limit: reserve, reserve: reserve}
	db = openDB(t, s, testOptions())
	random := rand.NewChaCha8([32]byte{})
	for n := range int64(4) {
		at := testNow.UnixMilli() - 2*dayMillis - n
		if days {
			at -= n * dayMillis
		}
		var b series.Batch
		for i := range 1000 {
			noise := make([]byte, 500)
			_, _ = random.Read(noise[:min(i, 1)*len(noise)])
			b.AddSeries(labels.FromStrings("__name__", "m", "i", fmt.Sprint(i), "noise", fmt.Sprintf("%x", noise)))
			b.AddSample(at, 0, 1)
		}
		mustAppend(t, db, series.DefaultTenant, &b)
		if err := db.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		db.generations.close(func(*openGeneration) bool { return true })
	}
	if days {
		mustSeal(t, db)
		err := db.SetDownsampling([]time.Duration{time.Hour})
		if made, failed := db.Downsample(t.Context()); err != nil || failed != nil || len(made) != 4 {
			t.Fatal(made, err, failed)
		}
	}
	used := s.used()
	s.peak.Store(used)
	s.limit = used + int64(room*float64(used/4))
	return db, s, used / 4
}

//test:unraced
func TestDeletionNeedsRoomForOnePiece(t *testing.T) {
	for name, c := range map[string]struct {
		days bool
		room float64
	}{"days": {true, 0.2}, "one day": {false, 0.2}, "atomic": {true, 6}} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				db, s, piece := openTight(t, c.days, c.room)
				query, err := db.current.Acquire()
				if err != nil {
					t.Fatal(err)
				}
				time.AfterFunc(time.Minute, func() { db.current.Release(query) })
				time.AfterFunc(time.Second, func() { _, _ = db.planSeals() }) // It waits, and must keep no file.
				defer time.Sleep(2 * time.Minute)
				r, err := db.Delete(t.Context(), firstSeries)
				if err != nil || r.Series != 1 || r.Samples != 4 || r.Partitions != r.Affected {
					t.Fatalf("%+v, %v", r, err)
				}
				if fits := c.room > 4; fits != (s.switches.Load() == 1) || !fits && s.peak.Load() > 11*piece/2 || s.lent.Load() {
					t.Errorf("%d switches, up to %d bytes for pieces of %d", s.switches.Load(), s.peak.Load(), piece)
				}
				if list, err := db.Deletions(0); err != nil || len(list) != 1 || list[0].State != DeletionDone {
					t.Errorf("%+v, %v", list, err)
				}
				if left, _, err := answer(db, 0, math.MinInt64, math.MaxInt64, everything[0]); err != nil || len(left) != 4*999 {
					t.Errorf("%d series are left: %v", len(left), err)
				}
			})
		})
	}
}

func TestDeletionStopsIfNoSpaceComesBack(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		db, s, _ := openTight(t, true, 1.3)
		s.pinned = true
		r, err := db.Delete(t.Context(), firstSeries)
		if !errors.Is(err, errNotFreed) || r.Samples != 1 || !strings.Contains(r.Error, "1 of 4 partitions") || s.used() > s.limit {
			t.Fatalf("%+v, %v", r, err)
		}
		if strings.Contains(r.Error, "snapshot") {
			t.Errorf("no snapshot is known: %s", r.Error)
		}
		if list, err := db.Deletions(0); err != nil || len(list) != 1 || list[0].Error != r.Error {
			t.Errorf("%+v, %v", list, err)
		}
		if kept, err := db.deletions.recorded(); err != nil || len(kept) != 1 || kept[0].report.State != DeletionFailed {
			t.Errorf("a restart would list %+v, %v", kept, err)
		}
		s.pinned = false
		if r, err := db.Delete(t.Context(), firstSeries); err != nil || r.Samples != 3 || r.Affected != 3 {
			t.Errorf("repeated: %+v, %v", r, err)
		}
	})
}

func TestDeletionIsRefusedOnlyIfWhatIsLeftDoesNotFit(t *testing.T) {
	db, s, piece := openTight(t, true, 0.1)
	s.reserve = piece / 10
	cost, err := firstSeries.Cost(t.Context(), db, false)
	if err != nil || len(cost.Times) != 4 || cost.Bytes < 3*piece || !errors.Is(cost.Refusal(), kv.ErrFull) {
		t.Errorf("one series: %+v, %v", cost, err)
	}
	all := Deletion{Selectors: [][]*labels.Matcher{everything}, Min: math.MinInt64, Max: math.MaxInt64}
	if cost, err := all.Cost(t.Context(), db, false); err != nil || cost.Refusal() != nil {
		t.Errorf("all series: %+v, %v", cost, err)
	}
}

//test:unraced
func TestBesideASnapshotAllCopiesHaveToFit(t *testing.T) {
	for pieces, want := range map[float64]error{2: errPinned, 6: nil} {
		db, _, _ := openTight(t, true, pieces)
		if cost, err := firstSeries.Cost(t.Context(), db, true); err != nil || !errors.Is(cost.Refusal(), want) {
			t.Errorf("room for %v of 4 partitions: %+v, %v", pieces, cost, err)
		}
	}
}

func TestScrubGivesWayToADeletion(t *testing.T) {
	db, _, _ := openTight(t, true, 1)
	from, paced := []byte{keyspace.Partitions}, 0
	next, err := db.Scrub(t.Context(), from, ScrubOptions{Pace: func(int) error {
		paced++
		db.noteErasing(true)
		return nil
	}})
	if err != nil || paced != 1 || string(next) != string(from) {
		t.Errorf("goes on at %x after %d pauses: %v", next, paced, err)
	}
}

func TestALentReserveTakesWrites(t *testing.T) {
	db, free := openWithReserve(t)
	disk := db.store.Disk()
	giveBack := disk.(lendingDisk).LendReserve()
	free.Store(reserve / 2)
	churn(t, db, "m", 1, testNow.UnixMilli(), 1)
	lent := disk.Room()
	giveBack()
	if lent != kv.Plenty || disk.Room() != kv.Reserved {
		t.Errorf("room %v, and then %v", lent, disk.Room())
	}
}

func TestContentsDoNotCountDuringADeletion(t *testing.T) {
	db := openDB(t, memkv.New(memkv.Options{}), testOptions())
	db.Hold(100)
	if c, err := db.Contents(nil, 1); err != nil || len(c.Changing) != 1 || !c.Changing[0].Covers(testNow.UnixMilli()) {
		t.Errorf("%+v, %v", c, err)
	}
}

func TestADeletionSealsFlushesOnlyIfTheyCrowdTheDisk(t *testing.T) {
	for pieces, want := range map[float64]int{3: 1, 30: 4} {
		db, _, _ := openTight(t, false, pieces)
		nothing := firstSeries
		nothing.Max = 0
		if _, err := db.Delete(t.Context(), nothing); err != nil {
			t.Fatal(err)
		}
		v, err := db.current.Acquire()
		if err != nil {
			t.Fatal(err)
		}
		if len(v.Generations) != want {
			t.Errorf("space for %v flushes: %d generations, want %d", pieces, len(v.Generations), want)
		}
		db.current.Release(v)
	}
}

func TestALastStepThatFindsNothingIsOnRecord(t *testing.T) {
	db := openDB(t, memkv.New(memkv.Options{}), testOptions())
	last := firstSeries
	last.Progress = Progress{Step: 2, Steps: 2}
	if _, err := db.Delete(t.Context(), last); err != nil {
		t.Fatal(err)
	}
	if kept, err := db.deletions.recorded(); err != nil || len(kept) != 1 {
		t.Errorf("a restart would list %+v, %v", kept, err)
	}
}

func TestADiskThatAnotherProgramHasFilledStopsADeletionButNoStart(t *testing.T) {
	db, free := openWithReserve(t)
	churn(t, db, "flushed", 1, testNow.UnixMilli(), 1)
	mustSeal(t, db)
	appendPoints(t, db, labels.FromStrings("__name__", "logged", "i", "0"), point{testNow.UnixMilli(), 1})
	free.Store(1)
	if _, err := db.Delete(t.Context(), firstSeries); !errors.Is(err, kv.ErrFull) {
		t.Errorf("the deletion: %v", err)
	}
	if last, _, err := db.dropFlushedLog(t.Context()); err != nil || last == 0 {
		t.Errorf("a start finds epoch %d: %v", last, err)
	}
	free.Store(reserve / 2)
	if r, err := db.Delete(t.Context(), firstSeries); err != nil || r.Samples == 0 {
		t.Errorf("with half of the reserve: %+v, %v", r, err)
	}
}
