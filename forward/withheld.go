package forward

import "sync"

// withheld tells what the queue for a region has left out because a tenant was not shared.
type withheld struct {
	mu    sync.Mutex
	since int64            // when the sender began; nothing is known of earlier ones
	last  map[string]int64 // by tenant: a log time that no such record lies after
}

func (w *withheld) begin(now int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.since = now
}

func (w *withheld) note(tenant string, logged int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.last == nil {
		w.last = map[string]int64{}
	}
	w.last[tenant] = max(w.last[tenant], logged)
}

// Withheld reports whether the queue for a peer may have left out writes of a tenant that were logged after a time.
// It covers the log up to Progress.Through.
func (f *Forwarder) Withheld(peer, tenant string, after int64) bool {
	_, destinations, _ := f.current()
	d := destinations[regionScheme+peer]
	if d == nil {
		return true
	}
	w := &d.counts.withheld
	w.mu.Lock()
	defer w.mu.Unlock()
	return max(w.since, w.last[tenant]) > after
}
