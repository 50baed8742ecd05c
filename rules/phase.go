package rules

import (
	"context"
	"time"

	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
)

// Phase returns the interval of a group, and what the times of its results leave when divided by that interval.
// Both are milliseconds.
func Phase(tenant series.TenantID, group *status.Group) (every, phase int64) {
	duration := func(seconds float64) time.Duration {
		return time.Duration(seconds * float64(time.Second)).Round(time.Millisecond)
	}
	interval := max(duration(group.Interval), time.Millisecond)
	offset := duration(group.QueryOffset)
	g := Group{id: rows.GroupID{Tenant: tenant, Source: group.File, Name: group.Name}}
	return g.phase(interval, offset)
}

func (g *Group) phase(interval, offset time.Duration) (every, phase int64) {
	result := g.slot(time.Unix(0, 0).Add(offset+interval), interval).Add(-offset)
	return interval.Milliseconds(), result.UnixMilli() % interval.Milliseconds()
}

// announce calls Peers.Announce once for each plan.
func (g *Group) announce(ctx context.Context) error {
	announce := g.settings.Peers.Announce
	if announce == nil || g.peers.announced == g.plan || len(g.rules) == 0 {
		return nil
	}
	var metrics []string
	for _, r := range g.rules {
		metrics = append(metrics, r.outputs()...)
	}
	every, phase := g.phase(g.interval, g.offset)
	err := announce(ctx, g.tenant.env.TenantName(g.id.Tenant), every, phase, metrics)
	if err == nil {
		g.peers.announced = g.plan
	}
	return err
}
