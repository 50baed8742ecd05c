package rules

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	promrules "github.com/prometheus/prometheus/rules"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/rules/status"
)

// How a rule moves to a group of another shard. The two groups share samples, and the rows in the first shard.
//
//  1. The new group finds the rule's alerts in ALERTS_FOR_STATE, as it does for any new rule. The old group's rows
//     give it the whole state of those that fire.
//  2. The old group waits until the new one has had its rounds. It sends the alerts meanwhile, or they could expire.
//  3. It falls silent about the series and alerts that have newer samples or are resolved there, and ends the others.

// defineElsewhereLocked records the plan of a group that another shard evaluates.
func (t *tenant) defineElsewhereLocked(id rows.GroupID, p *plan) {
	if p.definition == nil {
		delete(t.elsewhere, id)
	} else {
		t.elsewhere[id] = p
	}
}

// plansElsewhere returns a copy of the plans of other shards.
func (t *tenant) plansElsewhere() map[rows.GroupID]*plan {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.elsewhere)
}

// definesElsewhereLocked is definesLocked for the groups of other shards.
func (t *tenant) definesElsewhereLocked(o origin) bool {
	for _, p := range t.elsewhere {
		if o.definedIn(p.definition) {
			return true
		}
	}
	return false
}

// anyElsewhere reports whether a rule of another shard has a name and passes a test.
func (t *tenant) anyElsewhere(name string, test func(p *plan, rule int) bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.elsewhere {
		for i := range p.definition.Rules {
			if p.definition.RuleName(i) == name && test(p, i) {
				return true
			}
		}
	}
	return false
}

// awaitedElsewhere reports whether another shard has a removed rule, and may not have run it yet.
func (t *tenant) awaitedElsewhere(old *retired, at time.Time) bool {
	return t.anyElsewhere(old.name, func(p *plan, rule int) bool {
		return at.Sub(old.since) < 2*p.interval+p.offset && old.hasIdentity(identityOf(p.definition, rule))
	})
}

// alertsElsewhere returns the rows that groups of other shards have for the hashes of some alerts.
func (g *Group) alertsElsewhere(ctx context.Context, hashes []uint64) []rows.Alert {
	t := g.tenant
	if len(hashes) == 0 {
		return nil
	}
	slices.Sort(hashes)
	var reply Reply
	var err error
	switch {
	case t.env.Shards.FirstAway():
		err = errFirstAway
	case t.lease != nil:
		reply, err = t.lease.ask(ctx, Request{Group: g.id, Find: hashes})
	default:
		reply.Rows, err = rows.FindAlerts(t.env.store, g.id.Tenant, hashes)
	}
	if err != nil {
		g.problem = fmt.Errorf("read the state of alerts that may have changed their shard: %w", err)
	}
	found := rows.Decode(reply.Rows).Alerts
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(found, func(row rows.Alert) bool { return t.groups[row.Group] != nil })
}

// adoptFromElsewhere replaces a new rule's hints by the firing alerts of the rule that it continues.
func (g *Group) adoptFromElsewhere(ctx context.Context, r *rule) {
	t, a := g.tenant, r.alerting
	var hints []uint64
	for hash, w := range a.waiting {
		if w.hint {
			hints = append(hints, hash)
		}
	}
	var adopted listBuilder
	for _, row := range g.alertsElsewhere(ctx, hints) {
		alert, written := alertOf(row)
		w, from := a.waiting[row.ID.Labels], origin{id: row.ID.Rule, name: r.name, query: row.Query}
		if w == nil || !w.hint || alert.State != promrules.StateFiring || !from.hasIdentity(r.identity) {
			continue
		}
		t.mu.Lock()
		stays := t.definesElsewhereLocked(from)
		sibling := from.query != r.query && (stays || t.definesLocked(from))
		t.mu.Unlock()
		// A copy must not resolve an alert that only the original keeps firing.
		if sibling || stays && a.machine.KeepFiringFor() == 0 && !alert.KeepFiringSince.IsZero() {
			continue
		}
		w.Alert = alert
		w.hint = false
		if w.seen.Before(t.started()) { // An outage may lie between.
			w.storedQuery = row.Query
		}
		adopted.add(written...)
	}
	r.written = r.written.with(adopted.list())
}

// addResolvedElsewhere adds the firing alerts of removed rules that their new groups have resolved, and their series.
func (g *Group) addResolvedElsewhere(ctx context.Context, taken map[uint64]bool) {
	firing := map[uint64]*waiting{}
	var hashes []uint64
	for _, old := range g.retired {
		if !g.tenant.anyElsewhere(old.name, func(*plan, int) bool { return true }) {
			continue
		}
		for _, w := range old.alerts {
			if hash := w.Labels.Hash(); w.State == promrules.StateFiring && !taken[hash] {
				firing[hash] = w
				hashes = append(hashes, hash)
			}
		}
	}
	for _, row := range g.alertsElsewhere(ctx, hashes) {
		if w := firing[row.ID.Labels]; w != nil && !row.Resolved.IsZero() && row.Fired.Equal(w.FiredAt) {
			forState, alert := alertSamples(&w.Alert, row.Saved)
			for _, l := range []labels.Labels{w.Labels, forState.Metric, alert.Metric} {
				taken[l.Hash()] = true
			}
		}
	}
}

// addTakenElsewhere is takenOver for the rules of other shards.
func (g *Group) addTakenElsewhere(ctx context.Context, at time.Time, taken map[uint64]bool) error {
	for _, old := range g.retired {
		var matchers []*labels.Matcher
		found := g.tenant.anyElsewhere(old.name, func(p *plan, rule int) bool {
			matchers = []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, model.MetricNameLabel, old.name)}
			if p.definition.Rules[rule].Alert != "" {
				matchers = []*labels.Matcher{
					labels.MustNewMatcher(labels.MatchRegexp, model.MetricNameLabel, alertsMetric+"|"+forStateMetric),
					labels.MustNewMatcher(labels.MatchEqual, labels.AlertName, old.name),
				}
			}
			return true
		})
		from := old.since.Add(-g.offset).UnixMilli() + 1
		if !found || at.UnixMilli() < from {
			continue
		}
		err := g.tenant.eachSeries(ctx, matchers, from, at.UnixMilli(), func(series labels.Labels, it chunkenc.Iterator) bool {
			if kind := it.Seek(from); kind == chunkenc.ValNone || isStale(kind, it) {
				return true
			}
			taken[series.Hash()] = true
			if series.Get(model.MetricNameLabel) == alertsMetric && series.Get("alertstate") == status.Firing {
				taken[labels.NewBuilder(series).Del(model.MetricNameLabel, "alertstate").Labels().Hash()] = true
			}
			return true
		})
		if err != nil {
			return err
		}
	}
	return nil
}
