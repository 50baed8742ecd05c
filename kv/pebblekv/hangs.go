package pebblekv

import (
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// The engine reports a file operation each reportEvery, once the operation has taken slowAfter.
	slowAfter, reportEvery = 5 * time.Second, 2 * time.Second
	// The disk counts as stalled after 13 reports of one operation, or 30 seconds. Counting reports keeps
	// a paused machine from looking stalled: it makes only one report, however long its pause was.
	stalledReports = 13
	// endedAfter is the silence after which an operation has ended.
	endedAfter = 5 * reportEvery / 2
)

// StalledSince returns when the disk stopped responding, if that was at least 30 seconds ago. It waits for nothing.
func (s *Store) StalledSince() (since time.Time, stalled bool) { return s.events.hangs.stalledSince() }

// diskHangs tells a stalled disk from a slow one, by the reports of slow operations.
type diskHangs struct {
	stalled atomic.Pointer[slowOperation] // nil: none

	mu   sync.Mutex
	slow map[string]slowOperation // by path
}

// slowOperation is a call of the file system that had not returned at its last report.
type slowOperation struct {
	began, reported time.Time
	reports         int
	commits         uint64 // of the store, at the first report
}

func (o slowOperation) ended() bool { return time.Since(o.reported) > endedAfter }

// report notes that an operation on a path still runs. Commits counts all commits of the store.
func (h *diskHangs) report(path string, taken time.Duration, commits uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := time.Now()
	began := now.Add(-taken)
	o, known := h.slow[path]
	same := known && began.Sub(o.began) < slowAfter/2
	// A slow disk may sync a large table for long, while writes go on. Beside a hanging log, commits prove nothing:
	// some wait for no fsync.
	writesGoOn := commits != o.commits && !strings.HasSuffix(path, ".log")
	if !same || writesGoOn {
		o = slowOperation{began: began, commits: commits}
	}
	o.reported = now
	o.reports++
	h.slow[path] = o
	maps.DeleteFunc(h.slow, func(_ string, other slowOperation) bool { return other.ended() })
	for _, other := range h.slow {
		if other.reports >= stalledReports && other.began.Before(o.began) {
			return // The oldest operation dates the stall.
		}
	}
	if o.reports >= stalledReports {
		h.stalled.Store(&o)
	}
}

func (h *diskHangs) stalledSince() (time.Time, bool) {
	o := h.stalled.Load()
	if o == nil {
		return time.Time{}, false
	}
	if o.ended() {
		h.stalled.CompareAndSwap(o, nil) // Later calls need no clock.
		return time.Time{}, false
	}
	return o.began, true
}

// reportingSlow has a slow query of the free space reported like the engine's operations. On a network file system that
// query hangs first, and no write gets past it to the engine.
func (e *events) reportingSlow(ask func() (uint64, error)) func() (uint64, error) {
	return func() (uint64, error) {
		began := time.Now()
		done := make(chan struct{})
		defer close(done)
		timer := time.AfterFunc(slowAfter, func() {
			for {
				e.hangs.report("", time.Since(began), e.commits.Load())
				select {
				case <-done:
					return
				case <-time.After(reportEvery):
				}
			}
		})
		defer timer.Stop()
		return ask()
	}
}
