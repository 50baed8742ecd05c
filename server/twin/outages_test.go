package twin

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/alertmanager/alert"
	"github.com/prometheus/alertmanager/notify"
	"github.com/prometheus/common/model"
)

// outages amend the Alertmanager for what the embedded one does after a stop: it keeps its alerts,
// and gives those that fired their lifetime anew.
type outages struct {
	mu     sync.Mutex
	alerts map[model.Fingerprint]*keptAlert
}

type keptAlert struct {
	// sent is how it came last, and current has the lifetime that a start gave it.
	sent, current *alert.Alert
	ended         bool
	// replaced is closed when the alert is sent again.
	replaced chan struct{}
}

func (o *outages) keep(a *alert.Alert) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.alerts == nil {
		o.alerts = map[model.Fingerprint]*keptAlert{}
	}
	if old := o.alerts[a.Fingerprint()]; old != nil {
		close(old.replaced)
	}
	o.alerts[a.Fingerprint()] = &keptAlert{a, a, a.Resolved(), make(chan struct{})}
}

func (o *outages) has(a model.Fingerprint) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.alerts[a] != nil
}

func (o *outages) restore() (all []*alert.Alert) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, kept := range o.alerts {
		renewed, lifetime := kept.sent.Alert, kept.sent.EndsAt.Sub(kept.sent.UpdatedAt)
		if grace := time.Now().Add(min(lifetime, 5*time.Minute+lifetime/4)); !kept.ended && renewed.EndsAt.Before(grace) {
			renewed.EndsAt = grace
		}
		kept.current = alert.New(renewed, kept.sent.UpdatedAt, false)
		all = append(all, kept.current)
	}
	return all
}

// before returns the stages of a flush that leave out lapsed alerts, and forget delivered ones.
func (o *outages) before(next notify.Stage) notify.Stage {
	return notify.StageFunc(func(ctx context.Context, log *slog.Logger, alerts ...*alert.Alert) (context.Context, []*alert.Alert, error) {
		alerts = o.withoutLapsed(ctx, alerts)
		if len(alerts) == 0 {
			return ctx, nil, nil
		}
		ctx, sent, err := next.Exec(ctx, log, alerts...)
		o.mu.Lock()
		defer o.mu.Unlock()
		for _, a := range alerts {
			if kept := o.alerts[a.Fingerprint()]; err == nil && kept != nil && kept.ended && a.Resolved() {
				delete(o.alerts, a.Fingerprint())
			}
		}
		return ctx, sent, err
	})
}

// withoutLapsed leaves out the alerts that fire only by their new lifetime. If no other alert of
// the group fires, it first waits for their senders, for half of the flush's time.
func (o *outages) withoutLapsed(ctx context.Context, alerts []*alert.Alert) []*alert.Alert {
	known, lapsed := o.split(alerts)
	fires := func(a *alert.Alert) bool { return !a.Resolved() }
	if deadline, _ := ctx.Deadline(); len(lapsed) > 0 && !slices.ContainsFunc(known, fires) {
		waiting, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
		for _, kept := range lapsed {
			select {
			case <-kept.replaced:
			case <-waiting.Done():
			}
		}
		known, lapsed = o.split(alerts)
	}
	if len(lapsed) > 0 && len(known) > 0 && !slices.ContainsFunc(known, fires) {
		known = alerts // resolutions alone would close the incident
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, a := range known {
		if kept := o.alerts[a.Fingerprint()]; kept != nil && a.Resolved() && kept.current.Resolved() {
			kept.sent, kept.ended = kept.current, true
		}
	}
	return known
}

func (o *outages) split(alerts []*alert.Alert) (known []*alert.Alert, lapsed []*keptAlert) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, a := range alerts {
		switch kept := o.alerts[a.Fingerprint()]; {
		case kept == nil || a.Resolved() || !kept.sent.Resolved():
			known = append(known, a)
		case kept.current.Resolved():
			known = append(known, kept.current)
		default:
			lapsed = append(lapsed, kept)
		}
	}
	return known, lapsed
}
