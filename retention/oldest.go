package retention

import (
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

// Oldest returns the millisecond from which the raw samples of all series that a selector may match are kept.
func (p Policy) Oldest(tenant string, selector []*labels.Matcher, now time.Time) int64 {
	oldest := int64(math.MinInt64)
	read := Rule{Tenant: tenant, Resolution: Raw, Selectors: [][]*labels.Matcher{selector}}
	for _, r := range append(slices.Clone(p.Rules), Rule{Resolution: Any, Keep: p.Keep}) {
		if r.Keep > 0 && r.About(tenant, Raw) && r.overlaps(&read) {
			oldest = max(oldest, now.Add(-r.Keep).UnixMilli())
		}
		if r.covers(&read) {
			break
		}
	}
	return oldest
}
