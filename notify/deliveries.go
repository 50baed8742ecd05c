package notify

import (
	"maps"
	"sync"
	"time"

	"github.com/varve-db/varve/notify/delivery"
)

// attemptAgeMax frees the state of Alertmanagers that discovery has replaced.
const attemptAgeMax = 24 * time.Hour

// attempts has the outcome of the requests to each Alertmanager.
type attempts struct {
	mu    sync.Mutex
	byURL map[string]delivery.State
}

func (a *attempts) record(url, reason string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	state, known := a.byURL[url]
	if !known {
		maps.DeleteFunc(a.byURL, func(_ string, s delivery.State) bool {
			return min(time.Since(s.LastDelivery), time.Since(s.LastFailure)) > attemptAgeMax
		})
	}
	state.Record(reason, 0)
	a.byURL[url] = state
}

// Deliveries returns the last delivery or error of each Alertmanager that gets alerts.
func (n *Notifier) Deliveries() delivery.External {
	n.mu.Lock()
	e := delivery.External{Configured: n.configured(), Waiting: n.waitingSince}
	n.mu.Unlock()
	s := n.session.Load()
	if s == nil {
		return e
	}
	active := sortedURLs(s.sender.Alertmanagers())
	s.attempts.mu.Lock()
	defer s.attempts.mu.Unlock()
	for _, url := range active {
		e.Found = append(e.Found, delivery.Alertmanager{URL: url, State: s.attempts.byURL[url]})
	}
	return e
}
