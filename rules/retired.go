package rules

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	promrules "github.com/prometheus/prometheus/rules"

	"github.com/varve-db/varve/rules/status"
)

// resolvedKept is how long a resolution is sent again, as in Prometheus.
const resolvedKept = 15 * time.Minute

// retired is what a removed rule leaves: series to mark stale and alerts to resolve. Both wait
// until due, because the rule may only have moved to another group.
type retired struct {
	id         uint64
	name       string
	query      string
	since, due time.Time
	written    []labels.Labels
	alerts     []*promrules.Alert
}

func (g *Group) retire(r *rule) {
	now := g.tenant.env.Now()
	old := &retired{id: r.id, name: r.name, query: r.inputs.Query, since: now, due: now.Add(2 * g.interval), written: r.written}
	if r.alerting != nil {
		r.alerting.each(func(a *promrules.Alert) { old.alerts = append(old.alerts, a) })
	} else if g.definition != nil {
		old.due = time.Time{} // a sum must not count the series of a relabelled rule twice
	}
	if len(old.written) > 0 || len(old.alerts) > 0 {
		g.retired = append(g.retired, old)
	}
}

// reinstate gives a rule that is defined again what it has left.
func (g *Group) reinstate(r *rule) {
	i := slices.IndexFunc(g.retired, func(old *retired) bool { return old.id == r.id })
	if i < 0 {
		return
	}
	r.written = g.retired[i].written
	for _, a := range g.retired[i].alerts {
		r.alerting.waiting[a.Labels.Hash()] = &waiting{Alert: *a, seen: g.retired[i].since}
	}
	g.retired = slices.Delete(g.retired, i, i+1)
}

// endRetired ends the series and alerts of removed rules, except those that a rule now yields.
func (g *Group) endRetired(ctx context.Context, at time.Time) {
	if len(g.retired) == 0 {
		return
	}
	g.publish()
	taken := g.takenOver()
	w := writer{group: g}
	var marked []*retired
	for _, old := range g.retired {
		old.alerts = slices.DeleteFunc(old.alerts, func(a *promrules.Alert) bool { return taken[a.Labels.Hash()] })
		if at.Before(old.due) {
			continue
		}
		ended := slices.DeleteFunc(slices.Clone(old.written), func(l labels.Labels) bool { return taken[l.Hash()] })
		w.addStale(ctx, ended, g.staleTime(old, at))
		marked = append(marked, old)
		old.alerts = slices.DeleteFunc(old.alerts, func(a *promrules.Alert) bool {
			if a.State == promrules.StateFiring {
				a.State, a.ResolvedAt = promrules.StateInactive, at
			}
			return a.State == promrules.StatePending || at.Sub(a.ResolvedAt) > resolvedKept
		})
	}
	stored := w.flush(ctx)
	for _, old := range marked {
		if stored || at.Sub(old.since) > resolvedKept {
			old.written = nil
		}
	}
	g.retired = slices.DeleteFunc(g.retired, func(old *retired) bool { return len(old.written) == 0 && len(old.alerts) == 0 })
}

// staleTime is when the series of a removed rule end: with the first round without it, or when
// its group was removed.
func (g *Group) staleTime(old *retired, at time.Time) time.Time {
	if !old.due.IsZero() {
		at = old.since.Add(time.Millisecond) // after the last sample, which would win a tie
	}
	return at.Add(-g.offset)
}

// takenOver returns the hashes of the series and firing alerts of the tenant's rules that are
// named like a retired one.
func (g *Group) takenOver() map[uint64]bool {
	names, taken := map[string]bool{}, map[uint64]bool{}
	for _, old := range g.retired {
		names[old.name] = true
	}
	for _, other := range g.tenant.list() {
		s := other.snapshot.Load()
		for i := range s.Rules {
			r := &s.Rules[i]
			if !names[r.Name] {
				continue
			}
			for _, l := range s.written[i] {
				taken[l.Hash()] = true
			}
			for j := 0; r.Alerting != nil && j < len(r.Alerts); j++ {
				if r.Alerts[j].State == status.Firing {
					taken[r.Alerts[j].Labels.Hash()] = true
				}
			}
		}
	}
	return taken
}
