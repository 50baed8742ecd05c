package rules

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/varve-db/varve/gap"
)

// heldMax is how late a round may begin that came due while its group waited for other regions.
const heldMax = 15 * time.Second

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
	if slot := g.slot(env.Now(), g.interval); slot.After(began) {
		g.peers.held = slot
	}
}

// nextSlot is slot, unless a round after the last one came due in awaitSamples. Such a round is not skipped.
func (g *Group) nextSlot(now, last time.Time, interval time.Duration) time.Time {
	if next := last.Add(interval); !next.After(g.peers.held) && next.Before(now) && now.Sub(next) < heldMax {
		now = next
	}
	return g.slot(now, interval)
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
