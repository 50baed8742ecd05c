package catchup

import (
	"context"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/sleep"
)

// olderEvery is how often a node asks a leader of release 0.3.0 for its refills.
const olderEvery = 3 * time.Second

// followOlder publishes in the place of such a leader, which has no list of gaps and knows no cuts.
// Otherwise this node would keep what Recover has published.
func (s *Service) followOlder(ctx context.Context) {
	for sleep.For(ctx, olderEvery) {
		if s.o.Gaps.Current() {
			continue
		}
		r, err := s.askFirst(ctx, Question{Op: opGaps})
		if err != nil || r.Listed {
			continue
		}
		var refills []gap.Gap
		for _, g := range r.Gaps {
			refills = append(refills, refill(g.Peer, g.Tenant, span{max(g.From, gap.Earliest), gap.Open}))
		}
		s.o.Gaps.Publish(gap.Refill, refills)
		s.o.Gaps.Publish(gap.Cut, nil)
	}
}
