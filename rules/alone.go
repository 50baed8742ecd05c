package rules

import (
	"maps"
	"slices"
	"time"

	promrules "github.com/prometheus/prometheus/rules"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/rows"
)

// How a further shard goes on while the first one is away.
//
//  1. Its groups run on under their last lease. They store no alerts, and send them to the deputy (save.go).
//  2. The first shard returns with rows from before its absence, and usually ends the lease.
//  3. Each group that stays here begins the next lease with the alerts from its memory, and writes the rows that differ.

// aheadFor is how long after an absence the memory counts more than the rows. From 30 s on, the first
// shard may have given the groups to another one.
const aheadFor = 20 * time.Second

// groupState is what a group had in memory at the end of a leadership.
type groupState struct {
	tenant string // A restored first shard may give its number to another tenant.
	alerts []rows.Alert
	// answered is the last contact with the first shard. Later rows are those of another evaluator.
	answered time.Time
}

// ahead reports whether the groups may have changed their alerts without the first shard.
func (l *lease) ahead(now time.Time) bool { return now.Sub(l.alone) < aheadFor }

// statesOf returns those of a leadership whose groups have stopped.
func (r *Ruler) statesOf(l *leadership) map[rows.GroupID]groupState {
	states := map[rows.GroupID]groupState{}
	for id, t := range l.tenants {
		for _, g := range t.list() {
			state := groupState{tenant: r.env.TenantName(id), answered: l.lease.answered}
			g.eachAlert(func(rule *origin, a *promrules.Alert, _ sending) {
				row := rowOf(rule, a, r.env.Now().UTC())
				row.Group = g.id
				state.alerts = append(state.alerts, row)
			})
			states[g.id] = state
		}
	}
	return states
}

// merge returns the alerts with which a group goes on. A first shard that was only cut off has evaluated the
// group too. An alert that it has begun to fire stays, until this evaluator sees its end.
func (s groupState) merge(stored []rows.Alert) []rows.Alert {
	fires := func(a rows.Alert) bool { return !a.Fired.IsZero() && a.Resolved.IsZero() }
	all := make(map[rows.AlertID]rows.Alert, len(s.alerts))
	for _, a := range s.alerts {
		all[a.ID] = a
	}
	for _, a := range stored {
		if own := all[a.ID]; fires(a) && a.Fired.After(s.answered) && !fires(own) && own.Resolved.Before(a.Fired) {
			all[a.ID] = a
		}
	}
	return slices.Collect(maps.Values(all))
}

// newGroup returns a group with its stored alerts, or with those that the last leadership had in memory.
func (l *leadership) newGroup(t *tenant, id rows.GroupID, p *plan, all []*definition.Group) *Group {
	stored := l.alerts[id]
	state, kept := l.kept[id]
	delete(l.alerts, id)
	delete(l.kept, id)
	if !kept {
		return newGroup(t, id, p, stored, all)
	}
	g := newGroup(t, id, p, state.merge(stored), all)
	clear(g.alerts.saved)
	for _, row := range stored {
		g.alerts.saved[row.ID] = savedAlert{row.Times, row.Query}
	}
	g.alerts.urgent = true
	return g
}

// Evaluates reports whether this node runs the groups of its shard.
func (r *Ruler) Evaluates() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.leading != nil
}

// RecordedBy returns the sorted names that the groups of a shard record, by tenant, and their greatest query offset.
// It goes by this node's lease, and returns no names without one. Groups with catch_up wait for the first shard, and are left out.
func (r *Ruler) RecordedBy(shard placement.Number) (names map[string][]string, offset time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leading == nil {
		return nil, 0
	}
	names = map[string][]string{}
	for id, t := range r.leading.tenants {
		plans := t.plansElsewhere()
		for _, g := range t.list() {
			plans[g.id] = g.wanted.Load()
		}
		recorded := map[string]bool{}
		for group, p := range plans {
			if p.definition == nil || p.catchesUp() || r.leading.shardOf(group) != shard {
				continue
			}
			for _, rule := range p.definition.Rules {
				if rule.Record != "" {
					recorded[rule.Record] = true
					offset = max(offset, p.offset)
				}
			}
		}
		if len(recorded) > 0 {
			names[r.env.TenantName(id)] = slices.Sorted(maps.Keys(recorded))
		}
	}
	return names, offset
}
