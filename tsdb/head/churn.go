package head

import (
	"slices"
	"time"

	"github.com/varve-db/varve/index"
)

// churnGap is the least time between two quintiles of the ends of churning series. Three
// such gaps do not fit into an epoch of live samples.
const churnGap = 5 * time.Minute

// Churning reports whether the epoch has about seriesMin series or more, and these end
// at scattered times, as in an import of short-lived pods. Series that go on end together,
// also when an import runs beside live senders. It looks at one series of each stripe.
func (e *Epoch) Churning(seriesMin int) bool {
	stripes, wanted := *e.stripes.Load(), max(seriesMin/index.PageRefs, 5)
	if len(stripes) < wanted {
		return false
	}
	var ends []int64
	for _, s := range stripes {
		if s == nil {
			continue
		}
		s.mu.Lock()
		if c := &s.open[index.PageRefs/2]; c.count > 0 {
			ends = append(ends, c.state.Time)
		}
		s.mu.Unlock()
	}
	if len(ends) < wanted {
		return false
	}
	slices.Sort(ends)
	for k := 1; k < 4; k++ {
		if ends[len(ends)*(k+1)/5]-ends[len(ends)*k/5] < churnGap.Milliseconds() {
			return false
		}
	}
	return true
}
