package fulldisk

import (
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/notifier"

	"github.com/varve-db/varve/series"
)

// watchdogsMax bounds the watchdogs that are remembered. Further ones expire by themselves.
const watchdogsMax = 100

// Watchdogs ends the alerts named Watchdog when a stalled disk stops the rules. Such an alert says that alerting works,
// and an Alertmanager would repeat it for minutes. The zero value works.
type Watchdogs struct {
	mu      sync.Mutex
	stopped bool
	firing  map[watchdogKey]Watchdog
}

type watchdogKey struct {
	tenant series.TenantID
	labels uint64
}

// Watchdog is an alert with its tenant.
type Watchdog struct {
	Tenant     series.TenantID
	TenantName string
	Alert      notifier.Alert
}

func isWatchdog(a *notifier.Alert) bool { return a.Name() == "Watchdog" }

// Pass returns those alerts of rules that may be sent, and remembers the watchdogs among them.
func (w *Watchdogs) Pass(tenant series.TenantID, name string, alerts []*notifier.Alert, now time.Time) []*notifier.Alert {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped { // Rules that wait for no fsync go on for a while.
		return slices.DeleteFunc(slices.Clone(alerts), isWatchdog)
	}
	if w.firing == nil {
		w.firing = map[watchdogKey]Watchdog{}
	}
	for _, a := range alerts {
		if !isWatchdog(a) {
			continue
		}
		key := watchdogKey{tenant, a.Labels.Hash()}
		delete(w.firing, key)
		if !a.ResolvedAt(now) && len(w.firing) < watchdogsMax {
			w.firing[key] = Watchdog{tenant, name, *a}
		}
	}
	return alerts
}

// Stop returns the resolution of each firing watchdog, once. No watchdog passes until Resume.
func (w *Watchdogs) Stop(now time.Time) (ended []Watchdog) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopped = true
	for _, one := range w.firing {
		one.Alert.EndsAt = now
		ended = append(ended, one)
	}
	clear(w.firing)
	return ended
}

// Resume lets watchdogs pass.
func (w *Watchdogs) Resume() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopped = false
}
