//go:build e2e

package storm

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/gap"
)

// expectNoGaps follows the end of a fault. No gap may be pending, and a fault has to explain each lost one.
func (s *storm) expectNoGaps() {
	for _, n := range s.all() {
		if n.Binary != program || n.spare.Load() {
			continue
		}
		s.expect(n.Name+" lists no gap", patience, func() error {
			var list struct{ Data struct{ Gaps []gap.Gap } }
			if err := n.decode(s.t.Context(), http.MethodGet, "/api/v1/gaps", "", &list); err != nil {
				return err
			}
			for _, g := range list.Data.Gaps {
				if g.Pending() || !s.explains(n, g) {
					return fmt.Errorf("%s is %s: %w", g.Cause, g.State, g.Notice())
				}
			}
			return nil
		})
	}
}

func (s *storm) explains(n *node, lost gap.Gap) bool {
	replaced := s.suffered["restore the other region"]+s.suffered["replace the other region"] > 0
	if lost.Cause == gap.Refill && strings.HasPrefix(lost.Text, "a deletion from") && doomed(lost) {
		return true
	}
	switch lost.Cause {
	case gap.Cut: // Nobody can tell what the queue of that region had. The founder has dropped its queue too.
		return replaced || n.region != farRegion && lost.Source == "this region" && lost.Opened.Before(s.founded)
	case gap.Full:
		return s.suffered["fill the leader's disk"]+s.suffered["fill all disks"]+s.suffered["fill the other region's disk"] > 0
	case gap.Restore:
		return replaced && n.region == farRegion
	case gap.Refill: // It leaves out what is older than the first contact, and the results of rules.
		return replaced && n.region == farRegion || len(lost.Names) > 0
	}
	return false
}

// doomed reports whether a gap has only series that cutRegionsForLong deletes. Queues that overflow lose the order of writes and deletions.
func doomed(lost gap.Gap) bool {
	return slices.ContainsFunc(lost.Matchers, func(m *labels.Matcher) bool { return m.Value == "storm_doomed" })
}
