package samples

import (
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/gap"
)

// FirstAway is the source of the gaps of Undelivered.
const FirstAway = "shard 1"

// Undelivered returns a gap for each shared tenant, for a first shard that is away since a time. That shard
// admits the samples of peers, and would publish their cuts. A nil Service has no gaps.
func (s *Service) Undelivered(since time.Time) (all []gap.Gap) {
	if s == nil {
		return nil
	}
	const late = 2 * time.Minute // A sample is sent after its time.
	g := gap.Gap{
		Cause: gap.Cut, Source: FirstAway, State: gap.Away, Opened: since, Min: since.Add(-late).UnixMilli(), Max: gap.Open,
		Text:   "other regions cannot deliver their samples while shard 1 is away",
		Advice: "Start the nodes of shard 1, or repair their links.",
	}
	if s.o.Label != "" {
		g.Matchers = gap.Matchers{labels.MustNewMatcher(labels.MatchNotEqual, s.o.Label, s.o.Link.Name())}
	}
	last, peers := s.view.Load(), s.o.Link.Peers()
	for _, g.Tenant = range s.Named() {
		if slices.ContainsFunc(peers, func(peer string) bool {
			return allows(lookUp(s.o.Tenants(), g.Tenant), peer) && (last == nil || lookUp(last.Classes, classOf(g.Tenant))[peer].Flows)
		}) {
			all = append(all, g)
		}
	}
	return all
}
