package rules

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/varve-db/varve/gap"
)

// awaitSamples returns once the samples that other regions have acknowledged before a round are here,
// or a gap will tell of them. The caller holds mu.
func (g *Group) awaitSamples(ctx context.Context, at time.Time) {
	if g.settings.Peers.AwaitRound == nil || !g.plan.records() {
		return
	}
	env, chains := g.tenant.env, g.chains()
	r := gap.Round{
		Tenant: env.TenantName(g.id.Tenant), Due: at, At: at.Add(-g.offset), Reads: map[string][]gap.Selection{}, Readers: chains.readers,
	}
	for _, l := range chains.groups[g.definition] {
		if read := l.selections(at, env.Gaps.Lookback); l.records() && len(read) > 0 {
			r.Reads[l.name()] = append(r.Reads[l.name()], read...)
		}
	}
	if len(r.Reads) == 0 {
		return
	}
	began := env.Now()
	g.settings.Peers.AwaitRound(ctx, r)
	g.rounds.Held(began, env.Now())
}

// readers implements gap.Round.Readers.
func (c *chains) readers(names []string) (all []string, lag time.Duration) {
	found := map[string]bool{}
	for _, name := range names {
		found[name] = true
	}
	for before := 0; before < len(found); {
		before = len(found)
		for name, links := range c.recordings {
			for _, l := range links {
				if slices.ContainsFunc(l.sources, func(source *link) bool { return found[source.name()] }) {
					found[name] = true
					lag = max(lag, l.lag)
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(found)), lag
}
