package pebblekv

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv"
)

func TestOnlyAnOperationThatHangsIsAStall(t *testing.T) {
	for name, c := range map[string]struct {
		operation errorfs.OpKind
		takes     time.Duration
		stalls    bool
	}{
		"slow syncs":           {errorfs.OpFileSyncData, 25 * time.Second, false},
		"syncs hang":           {errorfs.OpFileSyncData, 35 * time.Second, true},
		"the free space hangs": {errorfs.OpGetDiskUsage, 35 * time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				var watched atomic.Pointer[Store]
				var stalled atomic.Bool
				files := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
					if s := watched.Load(); s != nil && op.Kind == c.operation {
						time.Sleep(c.takes)
						if since, is := s.StalledSince(); is && time.Since(since).Round(time.Second) == c.takes {
							stalled.Store(true)
						}
					}
					return nil
				}))
				s, err := Open("data", Options{FS: files})
				if err != nil {
					t.Fatal(err)
				}
				defer s.Close()
				s.reclaimer.stop() // It would wait for a mutex, and so stop the bubble's clock.
				time.Sleep(freeFigureMaxAge)
				watched.Store(s)
				for range 3 {
					var b kv.Batch
					b.Set([]byte("a"), nil)
					if err := s.Apply(&b, kv.Sync); err != nil {
						t.Fatal(err)
					}
				}
				watched.Store(nil)
				time.Sleep(endedAfter + time.Second)
				if _, still := s.StalledSince(); still || stalled.Load() != c.stalls {
					t.Errorf("stalled: %t, and afterwards: %t", stalled.Load(), still)
				}
			})
		})
	}
}

func TestAPauseOrASlowTableIsNoStall(t *testing.T) {
	for name, c := range map[string]struct {
		path    string
		reports uint64
		apart   time.Duration
		stalls  bool
	}{
		"a paused process":               {"1.log", 2, time.Hour, false},
		"a table beside commits":         {"1.sst", 60, reportEvery, false},
		"the log beside unsynced writes": {"1.log", 60, reportEvery, true},
	} {
		bubble.Test(t, func(t *testing.T) {
			h := &newEvents(Options{}).hangs
			began := time.Now()
			for commits := range c.reports {
				time.Sleep(c.apart)
				h.report(c.path, time.Since(began), commits)
			}
			if _, stalled := h.stalledSince(); stalled != c.stalls {
				t.Errorf("%s: stalled: %t", name, stalled)
			}
		})
	}
}
