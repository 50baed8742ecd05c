package rules

import (
	"context"
	"maps"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/rules/status"
)

// How a rule moves to a group of another shard. Only samples pass between the two.
//
//  1. The new group finds the rule's alerts in ALERTS_FOR_STATE, as it does for any new rule.
//  2. The old group waits until the new one has had its rounds. It sends the alerts meanwhile, or they could expire.
//  3. It falls silent about the series and alerts that have newer samples, and ends the others.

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
		s := survey{tenant: g.tenant}
		err := s.each(ctx, matchers, from, at.UnixMilli(), func(series labels.Labels, it chunkenc.Iterator) bool {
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
