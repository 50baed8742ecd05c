package tsdb

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/tsdb/compact"
)

// These tests run other jobs from inside a step of the downsampling. A job that waits for it
// therefore waits forever, which the bubble reports as a deadlock.

// scanCounter counts the open iterators.
type scanCounter struct {
	*faultyStore
	open atomic.Int64
}

type countedIterator struct {
	kv.Iterator
	open *atomic.Int64
}

func (s *scanCounter) Scan(lower, upper []byte) (kv.Iterator, error) {
	it, err := s.faultyStore.Scan(lower, upper)
	if err != nil {
		return nil, err
	}
	s.open.Add(1)
	return countedIterator{it, &s.open}, nil
}

func (it countedIterator) Close() error {
	it.open.Add(-1)
	return it.Iterator.Close()
}

// sealedDay returns a past day without windows, whose downsampling takes at least two steps.
func sealedDay(t *testing.T) (*lateFixture, *scanCounter) {
	store := &scanCounter{faultyStore: &faultyStore{Store: memkv.New(memkv.Options{})}}
	f := emptyLateFixture(t, store, 1)
	for i := range 2100 {
		f.fill(fmt.Sprint("m", i), 12*time.Hour)
	}
	mustSeal(t, f.db)
	return f, store
}

// downsampleBeside downsamples, calls job at each step, and returns how many days it has done.
func (f *lateFixture) downsampleBeside(job func(step int)) int {
	f.Helper()
	steps, inJob := 0, false
	f.db.jobs.Pause = func(context.Context) error {
		if !inJob { // A seal takes steps too.
			inJob = true
			job(steps)
			steps, inJob = steps+1, false
		}
		return nil
	}
	done, err := f.db.DownsampleDue(f.Context())
	f.db.jobs.Pause = nil
	if err != nil || steps == 0 {
		f.Fatalf("downsampling took %d steps: %v", steps, err)
	}
	return done
}

func TestDownsamplingEndsBesideCompactionsAndDeletions(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f, _ := sealedDay(t)
		done := f.downsampleBeside(func(step int) {
			f.write("today", point{testNow.UnixMilli() - int64(step), 1})
			f.write("late", point{f.from + int64(step), 1})
			f.write("wrong", point{f.from + int64(step), 1}, point{testNow.UnixMilli(), 1})
			f.delete("wrong", math.MinInt64, math.MaxInt64)
			f.write("late", point{f.to - 1 - int64(step), 1})
			mustFlush(t, f.db)
			seals := f.db.generations.next
			f.now = f.now.Add(compact.SealEvery)
			if f.must(nil, f.db.SealDue(t.Context())); f.db.generations.next == seals {
				t.Errorf("step %d had no compaction", step)
			}
		})
		if done != 1 {
			t.Fatalf("%d days were downsampled", done)
		}
		f.expectAllWindows()
		mustBeWhole(t, f.store, "afterwards")
	})
}

func TestDownsamplingGivesUpADayThatChanges(t *testing.T) {
	for name, change := range map[string]func(*lateFixture){
		"a deletion": func(f *lateFixture) { f.delete("m0", f.from, f.from) },
		"a compaction of the whole day": func(f *lateFixture) {
			f.write("m0", point{f.from + 1, 7})
			mustSeal(f, f.db)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f, _ := sealedDay(t)
				done := f.downsampleBeside(func(step int) {
					if step > 0 {
						t.Fatal("the downsampling goes on")
					}
					change(f)
				})
				if _, windows := f.db.current.Listed(); done+len(windows) > 0 || f.db.current.Lingering() {
					t.Fatalf("%d days were downsampled, into %d generations, or the old samples stay", done, len(windows))
				}
				f.must(f.db.DownsampleDue(t.Context()))
				f.expectAllWindows()
				mustBeWhole(t, f.store, "afterwards")
			})
		})
	}
}

// The samples are gone, so hourly windows are made of narrower ones, which the deletion rewrites.
func TestDownsamplingGivesUpWindowsThatChange(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f, _ := sealedDay(t)
		f.must(nil, f.db.SetDownsampling(downsampleWidths[:1]))
		f.must(f.db.Downsample(t.Context()))
		dropRaw(t, f.db)
		setDownsampling(t, f.db)
		if done := f.downsampleBeside(func(int) { f.delete("m0", math.MinInt64, math.MaxInt64) }); done > 0 {
			t.Error("the day was downsampled with a deleted series")
		}
		f.downsampleBeside(func(int) { f.now = f.now.Add(time.Minute) })
		f.expectAllWindows()
	})
}

func TestFinishedWindowsWaitForADeletionWithoutHoldingItsSpace(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f, store := sealedDay(t)
		gate := make(chan struct{})
		store.setFault(func(what string) (before, after bool) {
			if what == "ingest" {
				<-gate
			}
			return false, false
		})
		deleted, downsampled := make(chan struct{}), make(chan int)
		go func() {
			downsampled <- f.downsampleBeside(func(int) { // There is no second call, because nothing pauses during a deletion.
				go func() {
					defer close(deleted)
					f.delete("m0", f.from, f.from)
					if f.db.current.Lingering() {
						t.Error("the deleted samples stay on the disk")
					}
				}()
				time.Sleep(time.Second) // until the deletion stands at the gate
			})
		}()
		time.Sleep(time.Minute)
		synctest.Wait()
		if open := store.open.Load(); open > 0 {
			t.Errorf("%d iterators keep old files", open)
		}
		close(gate)
		<-deleted
		if done := <-downsampled; done > 0 {
			t.Error("the day was downsampled with a deleted sample")
		}
		f.must(f.db.DownsampleDue(t.Context()))
		f.expectAllWindows()
	})
}

func TestDownsamplingLetsGoOfOldFiles(t *testing.T) {
	f, store := sealedDay(t)
	f.downsampleBeside(func(step int) {
		if open := store.open.Load(); step == 0 && open == 0 || step == 1 && open > 0 {
			t.Errorf("step %d has %d iterators from before it", step, open)
		}
		if step == 0 {
			f.now = f.now.Add(freeWait / 2)
		}
	})
	f.expectAllWindows()
}

func TestCloseWaitsForDownsampling(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f, _ := sealedDay(t)
		closed := make(chan error, 1)
		f.db.jobs.Pause = func(context.Context) error {
			go func() { closed <- f.db.Close() }()
			if synctest.Wait(); len(closed) > 0 {
				t.Error("the database has closed under the job")
			}
			return nil
		}
		if _, err := f.db.DownsampleDue(t.Context()); !errors.Is(err, ErrClosed) {
			t.Errorf("downsampling ends with %v", err)
		}
		f.must(nil, <-closed)
	})
}
