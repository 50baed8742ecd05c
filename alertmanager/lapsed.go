package alertmanager

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/alertmanager/alert"
	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/internal/sleep"
)

// unconfirmedAnnotation marks an alert that the deputy notifies by its last known state.
const unconfirmedAnnotation = "varve_unconfirmed"

// deputyAnnotation says in each notification what the deputy does not know.
const deputyAnnotation = "varve_deputy"

// reprieve is the extra lifetime that a stored alert gets at a start. Once its own lifetime is over
// the alert has lapsed: until its sender speaks, nobody knows whether it fires.
type reprieve struct {
	lapses time.Time
	// replaced is closed when a sender has renewed or resolved the alert.
	replaced chan struct{}
}

// deputyReprieve returns the reprieve that each alert has at the deputy, and nil elsewhere.
func (s *alertStore) deputyReprieve(ends time.Time) *reprieve {
	if !s.deputy {
		return nil
	}
	return &reprieve{lapses: ends.Add(-heldFor), replaced: make(chan struct{})}
}

// withoutLapsed returns the alerts of a flush that may be notified. If no other alert of the group
// fires, it first gives the senders of lapsed alerts half of the flush's time.
func (s *alertStore) withoutLapsed(ctx context.Context, alerts []*alert.Alert) []*alert.Alert {
	known, lapsed := s.splitLapsed(alerts)
	if deadline, ok := ctx.Deadline(); ok && len(lapsed) > 0 && !anyFiring(known) {
		waiting, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
		for _, r := range lapsed {
			sleep.On(waiting, r.replaced)
		}
		known, lapsed = s.splitLapsed(alerts)
	}
	if len(lapsed) > 0 && len(known) > 0 && !anyFiring(known) {
		return alerts // resolutions alone would close the receiver's incident
	}
	return known
}

// splitLapsed replaces an alert that has been resolved since the flush began by its resolution.
func (s *alertStore) splitLapsed(alerts []*alert.Alert) (known []*alert.Alert, lapsed []*reprieve) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for _, a := range alerts {
		switch held := s.alerts[a.Fingerprint()]; {
		case held == nil || a.ResolvedAt(now):
			known = append(known, a)
		case held.ResolvedAt(now):
			known = append(known, held.Alert)
		case held.reprieve != nil && !now.Before(held.reprieve.lapses):
			lapsed = append(lapsed, held.reprieve)
		default:
			known = append(known, a)
		}
	}
	return known, lapsed
}

// markUnconfirmed annotates the firing alerts of a flush that the deputy has only copied, or that have lapsed there.
// They may have ended. The stored alerts stay as they are.
func (s *alertStore) markUnconfirmed(alerts []*alert.Alert) []*alert.Alert {
	if !s.deputy {
		return alerts
	}
	alerts = slices.Clone(alerts)
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, a := range alerts {
		held := s.alerts[a.Fingerprint()]
		if held == nil || a.Resolved() || !held.copied && time.Now().Before(held.reprieve.lapses) {
			continue
		}
		text := "shard 1 is away, and this is the alert's last known state, of " +
			held.UpdatedAt.UTC().Format(time.RFC3339) + ": it may have ended since"
		marked := *a
		marked.Annotations = a.Annotations.Merge(model.LabelSet{unconfirmedAnnotation: model.LabelValue(text)})
		alerts[i] = &marked
	}
	return alerts
}

// markLacks annotates all alerts of a flush if the deputy lacks state. The stored alerts stay as they are.
func markLacks(alerts []*alert.Alert, lacks func() string) []*alert.Alert {
	if lacks == nil || lacks() == "" {
		return alerts
	}
	note := model.LabelSet{deputyAnnotation: model.LabelValue("Shard 1 is away. " + lacks())}
	marked := make([]*alert.Alert, len(alerts))
	for i, a := range alerts {
		marked[i] = new(*a)
		marked[i].Annotations = a.Annotations.Merge(note)
	}
	return marked
}

func anyFiring(alerts []*alert.Alert) bool {
	return slices.ContainsFunc(alerts, func(a *alert.Alert) bool { return !a.Resolved() })
}
