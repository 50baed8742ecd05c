package bench

import (
	"fmt"
	"os"
	"sync/atomic"
	"time"
)

// watchdogPause is the time between two looks. A shorter peak can go unseen.
const watchdogPause = 10 * time.Millisecond

// Watchdog stands in for a container: it kills a process whose anonymous resident memory passes
// a limit. It needs Linux. Its methods may run concurrently.
type Watchdog struct {
	limit int64
	peak  atomic.Int64
}

// Watch watches a process until exited is closed.
func Watch(process *os.Process, limitBytes int64, exited <-chan struct{}) *Watchdog {
	w := &Watchdog{limit: limitBytes}
	status := fmt.Sprintf("/proc/%d/status", process.Pid)
	go func() {
		for !w.Killed() {
			select {
			case <-exited:
				return
			case <-time.After(watchdogPause):
			}
			// A process that is ending has no such field.
			if kib, err := readField(status, "RssAnon:"); err == nil {
				w.peak.Store(max(w.PeakBytes(), kib<<10))
			}
		}
		_ = process.Kill() // It may have ended.
	}()
	return w
}

// PeakBytes returns the most anonymous resident memory that the watchdog has seen.
func (w *Watchdog) PeakBytes() int64 { return w.peak.Load() }

// Killed reports whether the process has passed the limit.
func (w *Watchdog) Killed() bool { return w.PeakBytes() > w.limit }
