package forward

import (
	"context"
	"strings"
	"sync"
	"time"
)

const (
	watchEvery = time.Second
	// A member whose log lacks a part of a queue leaves the lead to others. The leader does so only after
	// abstainAfter: if all have dropped the same part, the others abstain by then, and the lead stays.
	// It gives the part up after gapAfter.
	abstainAfter = 3 * time.Second
	gapAfter     = 6 * time.Second
)

// abstention is whether this member declines the lead for a part of a queue.
type abstention struct {
	mu       sync.Mutex
	lacking  time.Duration // for how long
	withdraw func()        // nil: it does not decline
}

// watch tends the queues, publishes the problems, and declines the lead while the log lacks a part of a
// queue. It sleeps while there is neither a destination nor a row.
func (f *Forwarder) watch(ctx context.Context) {
	for {
		settings, _, changed := f.current()
		f.abstain(settings)
		var tick <-chan time.Time
		var problems []string
		if rows, _ := readRows(f.rows); len(settings.Destinations)+len(rows) > 0 {
			f.tend(ctx, settings.QueueBytesMax)
			tick = time.After(watchEvery)
			for _, s := range f.Status() {
				problems = append(problems, s.Problems...)
			}
		}
		f.options.Problem(strings.Join(problems, "; "))
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-tick:
		}
	}
}

// abstain begins or ends the abstention. It is called each watchEvery.
func (f *Forwarder) abstain(settings *Settings) {
	if !f.lacks(settings) {
		f.abstention.end()
		return
	}
	leads := f.options.Group.View().Here
	a := &f.abstention
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lacking += watchEvery
	if a.withdraw == nil && (a.lacking > abstainAfter || !leads) {
		a.withdraw = f.options.Cluster.Abstain("its log lacks samples that wait to be forwarded")
	}
}

func (a *abstention) end() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.withdraw != nil {
		a.withdraw()
	}
	a.withdraw = nil
	a.lacking = 0
}

// lacks reports whether this member's log has dropped what a destination needs.
func (f *Forwarder) lacks(settings *Settings) bool {
	if f.options.Cluster == nil {
		return false
	}
	for _, d := range settings.Destinations {
		if r, err := readRow(f.rows, d.Name); err == nil && r.Origin == f.options.Origin && !f.log.Has(r.Cursor.Epoch) {
			return true
		}
	}
	return false
}
