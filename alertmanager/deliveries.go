package alertmanager

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/alertmanager/alert"
	"github.com/prometheus/alertmanager/dispatch"
	"github.com/prometheus/alertmanager/nflog"
	"github.com/prometheus/alertmanager/nflog/nflogpb"
	"github.com/prometheus/alertmanager/notify"
	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/notify/delivery"
	"github.com/varve-db/varve/series"
)

// An alert's last delivery comes from the notification log, so it outlasts the leader. Failures are
// in memory: one for each integration of the configuration, and a pointer in each alert that met one.

// integrationID names an integration, such as webhook[0] of on-call.
type integrationID struct{ receiver, name string }

// failure is a failed attempt. Its alerts share it, and nobody changes it.
type failure struct {
	at integrationID
	delivery.State
	// news says that the attempt was no repetition for the alert.
	news bool
}

// recordAttempt notes the outcome of a notification. An empty reason is a delivery. Told has the sorted
// hashes of the alerts that the receiver knows to fire.
func (s *alertStore) recordAttempt(at integrationID, interval time.Duration, reason string, alerts []*alert.Alert, told []uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	failed := &failure{at, s.attempts[at], true}
	failed.Record(reason, interval)
	s.attempts[at] = failed.State
	repeated := &failure{at, failed.State, false}
	for _, a := range alerts {
		if held := s.alerts[a.Fingerprint()]; held != nil {
			held.failures = slices.DeleteFunc(held.failures, func(f *failure) bool { return f.at == at })
			if reason == "" {
				continue
			}
			if _, known := slices.BinarySearch(told, logHash(a)); known && !a.Resolved() {
				held.failures = append(held.failures, repeated)
			} else {
				held.failures = append(held.failures, failed)
			}
		}
	}
}

// keepAttempts forgets the integrations that r lacks.
func (s *alertStore) keepAttempts(r *routing) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.attempts, func(at integrationID, _ delivery.State) bool {
		return !slices.ContainsFunc(r.receivers[at.receiver], func(i notify.Integration) bool { return i.String() == at.name })
	})
	for _, held := range s.alerts {
		held.failures = slices.DeleteFunc(held.failures, func(f *failure) bool { return s.attempts[f.at] == delivery.State{} })
	}
}

// clearFailure ends the failure of an integration. Its alerts keep theirs until they are delivered.
func (s *alertStore) clearFailure(at integrationID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if state, known := s.attempts[at]; known {
		s.attempts[at] = delivery.State{LastDelivery: state.LastDelivery}
	}
}

func (s *alertStore) lastFailure(a *alert.Alert, at integrationID) delivery.State {
	s.mu.Lock()
	defer s.mu.Unlock()
	if held := s.alerts[a.Fingerprint()]; held != nil {
		for _, f := range held.failures {
			if f.at == at {
				return delivery.State{Error: f.Error, LastFailure: f.LastFailure}
			}
		}
	}
	return delivery.State{}
}

// Receivers implements delivery.Embedded.
func (s *Service) Receivers() map[string][]delivery.Receiver {
	if _, err := s.tenant(series.DefaultTenant); err != nil {
		return nil // Run logs the error.
	}
	all := map[string][]delivery.Receiver{}
	for _, t := range s.tenants() {
		all[t.name] = t.receivers()
	}
	return all
}

// receivers returns those that the tenant's alerts can reach.
func (t *tenantState) receivers() (list []delivery.Receiver) {
	p := t.pipeline.Load()
	reachable := appendReachable(nil, p.route, t.alerts.labels)
	t.alerts.mu.Lock()
	defer t.alerts.mu.Unlock()
	for _, named := range reachable {
		r := delivery.Receiver{Name: named.Name, Integrations: []delivery.Integration{}, Interval: p.routing.pauses[named.Name]}
		for _, i := range p.routing.receivers[r.Name] {
			at := integrationID{r.Name, i.String()}
			r.Integrations = append(r.Integrations, delivery.Integration{Name: at.name, State: t.alerts.attempts[at]})
		}
		list = append(list, r)
	}
	return list
}

// Deliveries implements delivery.Embedded.
func (s *Service) Deliveries(ctx context.Context, tenant series.TenantID) (delivery.Report, error) {
	if !sleep.Lock(ctx, s.serving) {
		return delivery.Report{}, errBusy
	}
	defer func() { <-s.serving }()
	t, err := s.tenant(tenant)
	if err != nil {
		return delivery.Report{}, err
	}
	firing := func(a *alert.Alert, now time.Time) (alert.AlertStatus, bool) {
		return alert.AlertStatus{}, !a.ResolvedAt(now)
	}
	groups, _, err := t.groups(ctx, func(*dispatch.Route) bool { return true }, firing)
	if err != nil {
		return delivery.Report{}, fmt.Errorf("list the groups of alerts: %w", err)
	}
	routing := t.pipeline.Load().routing
	alerts := map[model.Fingerprint]*delivery.Alert{}
	report := delivery.Report{Receivers: t.receivers(), Alerts: []delivery.Alert{}}
	for _, g := range groups {
		for n, r := range t.groupDeliveries(g, routing.receivers[g.Receiver]) {
			key := g.Alerts[n].Fingerprint()
			if alerts[key] == nil {
				alerts[key] = &delivery.Alert{Name: g.Alerts[n].Name(), Fingerprint: key.String(), Own: s.isOwn(g.Alerts[n])}
			}
			if !mergeDeliveries(alerts[key].Receivers, r) {
				alerts[key].Receivers = append(alerts[key].Receivers, r)
			}
			mergeDeliveries(report.Receivers, r)
		}
	}
	for _, a := range alerts {
		report.Alerts = append(report.Alerts, *a)
	}
	slices.SortFunc(report.Alerts, func(a, b delivery.Alert) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Fingerprint, b.Fingerprint))
	})
	return report, nil
}

// isOwn reports whether an alert links to this server, as those of its rules do.
func (s *Service) isOwn(a *alert.Alert) bool {
	server := strings.TrimSuffix(s.options.ExternalURL.String(), Path)
	return strings.HasPrefix(a.GeneratorURL, server+"/graph?")
}

// groupDeliveries returns the outcome for each alert of a group.
func (t *tenantState) groupDeliveries(g *dispatch.AlertGroup, integrations []notify.Integration) []delivery.Receiver {
	list := make([]delivery.Receiver, len(g.Alerts))
	for n := range list {
		list[n] = delivery.Receiver{Name: g.Receiver, Integrations: make([]delivery.Integration, len(integrations))}
	}
	for k, i := range integrations {
		delivered := map[uint64]time.Time{}
		if entries, err := t.notified.Query(nflog.QGroupKey(g.GroupKey), nflog.QReceiver(logName(g.Receiver, &i))); err == nil {
			for _, hash := range entries[0].FiringAlerts {
				delivered[hash] = entries[0].Timestamp.AsTime()
			}
		}
		at := integrationID{g.Receiver, i.String()}
		for n, a := range g.Alerts {
			state := t.alerts.lastFailure(a, at)
			state.LastDelivery = delivered[logHash(a)]
			list[n].Integrations[k] = delivery.Integration{Name: at.name, State: state}
		}
	}
	return list
}

// mergeDeliveries takes the later deliveries of r into the receiver of its name, if the list has one.
func mergeDeliveries(list []delivery.Receiver, r delivery.Receiver) bool {
	n := slices.IndexFunc(list, func(known delivery.Receiver) bool { return known.Name == r.Name })
	if n < 0 {
		return false
	}
	for k := range min(len(r.Integrations), len(list[n].Integrations)) { // A reload may lie between the two.
		if known := &list[n].Integrations[k]; r.Integrations[k].LastDelivery.After(known.LastDelivery) {
			known.LastDelivery = r.Integrations[k].LastDelivery
		}
	}
	return true
}

func logName(receiver string, i *notify.Integration) *nflogpb.Receiver {
	return &nflogpb.Receiver{GroupName: receiver, Integration: i.Name(), Idx: uint32(i.Index())}
}

// logHash names an alert in the notification log. The library does not export its function.
func logHash(a *alert.Alert) uint64 {
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(a.Labels)) {
		text = fmt.Appendf(text, "%s\xff%s\xff", name, a.Labels[name])
	}
	return xxhash.Sum64(text)
}
