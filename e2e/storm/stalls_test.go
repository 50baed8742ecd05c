//go:build e2e

package storm

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

// stalls measures how long the machine kept the test or a node from running. Limits on time
// count without it, so busy cores raise no false alarm, and idle ones excuse nothing.
//
// The stall of a tick is the longest wait of one thread for a core, as the kernel counts it, or
// the delay of the tick itself. A frozen node waits for no core, so it adds nothing.
type stalls struct {
	mu    sync.Mutex
	pids  map[int]bool
	ticks []stall
}

type stall struct {
	end    time.Time
	length time.Duration
}

const stallTick = 200 * time.Millisecond

func watchStalls(t *testing.T) *stalls {
	s := &stalls{pids: map[int]bool{os.Getpid(): true}}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		var before map[string]time.Duration
		for last := time.Now(); t.Context().Err() == nil; {
			time.Sleep(stallTick)
			waits := s.readWaits()
			now := time.Now()
			longest := now.Sub(last) - stallTick
			for thread, wait := range waits {
				if was, known := before[thread]; known {
					longest = max(longest, wait-was)
				}
			}
			s.mu.Lock()
			s.ticks = append(s.ticks, stall{now, min(longest, now.Sub(last))})
			s.mu.Unlock()
			before = waits
			last = now
		}
	})
	return s
}

func (s *stalls) watch(pid int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pids[pid] = true
}

func (s *stalls) forget(pid int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.pids, pid)
}

// readWaits returns how long each thread has waited for a core since it began.
func (s *stalls) readWaits() map[string]time.Duration {
	var threads []string
	s.mu.Lock()
	for pid := range s.pids {
		found, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid)) // the pattern is valid
		threads = append(threads, found...)
	}
	s.mu.Unlock()
	waits := map[string]time.Duration{}
	for _, thread := range threads {
		text, _ := os.ReadFile(thread + "/schedstat") // a thread that has ended has no numbers
		var ran, waited time.Duration
		if _, err := fmt.Sscan(string(text), &ran, &waited); err == nil {
			waits[thread] = waited
		}
	}
	return waits
}

// total returns the stalls between two moments. A tick that is overdue counts too.
func (s *stalls) total(from, to time.Time) (sum time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.ticks) > 0 {
		sum = max(to.Sub(s.ticks[len(s.ticks)-1].end)-stallTick, 0)
	}
	for i := len(s.ticks) - 1; i >= 0 && s.ticks[i].end.After(from); i-- {
		if tick := s.ticks[i]; tick.end.Add(-tick.length).Before(to) {
			sum += tick.length
		}
	}
	return min(sum, to.Sub(from))
}
