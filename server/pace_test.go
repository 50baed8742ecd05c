package server

import (
	"context"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varve-db/varve/internal/bubble"
)

func TestPacePercent(t *testing.T) {
	for _, c := range []struct {
		name                       string
		cores                      int
		full, live, followed, want uint64
	}{
		{"nothing collected yet", 2, 100, 0, 0, 100},
		{"pointers everywhere", 2, 100, 500 << 20, 500 << 20, 100},
		{"more than there is", 2, 100, 500 << 20, 600 << 20, 100},
		{"pointers in half of it", 2, 100, 200 << 20, 100 << 20, 50},
		{"the user allows more", 2, 300, 200 << 20, 100 << 20, 150},
		{"hardly any", 2, 100, 320 << 20, 1 << 20, 10},
		{"hardly any, many cores", 20, 100, 320 << 20, 1 << 20, 50},
		{"a small heap", 2, 100, 8 << 20, 1 << 20, 100},
		{"a very large one", 2, 100, 20 << 30, 1 << 20, 10},
	} {
		if got := (pace{cores: c.cores}).percent(c.full, c.live, c.followed, 0, 0); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

func TestLookupsOfKeysGetBoundedRoom(t *testing.T) {
	for lookups, want := range map[uint64]uint64{0: 10, 10: 10, 1024: 20, 1 << 30: 50} {
		if got := (pace{cores: 2}).percent(100, 160<<20, 1<<20, lookups, 0); got != want {
			t.Errorf("%d lookups: %d, want %d", lookups, got, want)
		}
	}
}

func TestPace(t *testing.T) {
	percent := func() int {
		now := debug.SetGCPercent(-1)
		debug.SetGCPercent(now)
		return now
	}
	before := debug.SetGCPercent(100)
	defer debug.SetGCPercent(before)
	bubble.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		var lookups atomic.Int64
		go func() { done <- pace{1, lookups.Load, func() uint64 { return 0 }}.run(ctx) }()
		synctest.Wait()
		// What one test leaves to the heap is much less than this.
		samples := make([]byte, 256<<20)
		debug.FreeOSMemory() // which collects
		time.Sleep(paceEvery)
		synctest.Wait()
		if got := percent(); got >= 60 {
			t.Errorf("most of the heap has no pointers: %d, want less than 60", got)
		}
		percentAfter := func(more int64) int {
			lookups.Add(more)
			time.Sleep(paceEvery)
			synctest.Wait()
			return percent()
		}
		if busy, idle := percentAfter(10_000), percentAfter(0); idle >= busy {
			t.Errorf("%d while keys are looked up, and %d afterwards", busy, idle)
		}
		runtime.KeepAlive(samples)
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if got := percent(); got != 100 {
			t.Errorf("afterwards: %d, want 100", got)
		}
	})
}

func TestWideQueriesLetMoreGarbageGather(t *testing.T) {
	for room, want := range map[uint64]uint64{0: 10, 64 << 20: 50, 1 << 30: 100} {
		if got := (pace{cores: 2}).percent(100, 160<<20, 1<<20, 0, room); got != want {
			t.Errorf("GOGC is %d with a room of %d bytes, want %d", got, room, want)
		}
	}
}
