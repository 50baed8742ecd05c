package rules

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/rules/schedule"
	"github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
)

// progress says that a group has ended the rounds of a plan before next, except for those that it owes.
type progress struct {
	plan *plan
	next time.Time
}

// Schedules lists those of a tenant's groups. The first shard goes by the tenant's number, and the others by its name.
func (r *Ruler) Schedules(id series.TenantID, name string) ([]status.Schedule, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.leadLocked(); err != nil {
		return nil, err
	}
	if r.env.first() {
		return r.leading.tenants[id].schedules(), nil
	}
	for number, t := range r.leading.tenants {
		if r.env.TenantName(number) == name {
			return t.schedules(), nil
		}
	}
	return nil, nil
}

// schedules returns none for a nil tenant.
func (t *tenant) schedules() (all []status.Schedule) {
	if t == nil {
		return nil
	}
	add := func(g *Group, p *plan, round time.Time, elsewhere bool) {
		if p.definition != nil {
			every, phase := p.phase(g.id)
			all = append(all, status.Schedule{
				Every: every, Phase: phase, Metrics: p.outputs(), Open: round.Add(-p.offset).UnixMilli(), Elsewhere: elsewhere,
			})
		}
		if p.catchesUp() && !elsewhere {
			last, s := &all[len(all)-1], g.snapshot.Load()
			last.Open = t.env.Now().Add(-owedMax - p.offset).UnixMilli()
			last.CatchUp = true
			last.Owed = s.resumed == p
			if last.Owed {
				last.Open = max(last.Open, s.due.Add(-p.offset).UnixMilli())
			}
		}
	}
	earliest := t.env.earliestRound()
	for id, p := range t.plansElsewhere() {
		add(&Group{id: id}, p, earliest, true)
	}
	for _, g := range t.list() {
		done := g.peers.progress.Load() // A round publishes its backlog before it ends.
		open := slices.AppendSeq([]time.Time{earliest, done.next}, maps.Values(g.snapshot.Load().owed))
		if stored := g.rounds.storedBacklog(); len(stored.Names) > 0 { // The next evaluator would begin there.
			open = append(open, time.UnixMilli(stored.Min).Add(done.plan.offset))
		}
		oldest := slices.MinFunc(open, time.Time.Compare)
		add(g, done.plan, oldest, false)
		if wanted := g.wanted.Load(); wanted != done.plan {
			add(g, wanted, oldest, false)
		}
	}
	return all
}

// earliestRound bounds the first round of a group that starts now or later. Any cluster may get a further shard.
func (e *environment) earliestRound() time.Time {
	if e.Group == lead.Alone {
		return e.Now()
	}
	return e.Now().Add(-schedule.HandoverMax)
}

// outputs returns the metrics that a defined group writes.
func (p *plan) outputs() (metrics []string) {
	for _, r := range p.definition.Rules {
		if r.Record != "" {
			metrics = append(metrics, r.Record)
		} else {
			metrics = append(metrics, alertsMetric, forStateMetric)
		}
	}
	return metrics
}

func (p *plan) phase(id rows.GroupID) (every, phase int64) {
	interval, offset := p.interval, p.offset
	if p.catchesUp() {
		return interval.Milliseconds(), 0
	}
	result := schedule.Slot(spread(id), interval, time.Unix(0, 0).Add(offset+interval)).Add(-offset)
	return interval.Milliseconds(), result.UnixMilli() % interval.Milliseconds()
}

// announce calls Peers.Announce once for each plan.
func (g *Group) announce(ctx context.Context) error {
	announce := g.settings.Peers.Announce
	if announce == nil || g.peers.announced == g.plan || len(g.rules) == 0 {
		return nil
	}
	every, phase := g.phase(g.id)
	err := announce(ctx, g.tenant.env.TenantName(g.id.Tenant), every, phase, g.outputs())
	if err == nil {
		g.peers.announced = g.plan
	}
	return err
}
