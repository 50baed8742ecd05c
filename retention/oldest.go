package retention

import (
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

// Expiries returns the milliseconds from which the raw samples of the series that a selector may match are kept.
// It returns at least one, and none before horizon.
func (p Policy) Expiries(tenant string, selector []*labels.Matcher, now time.Time, horizon int64) (expiries []int64) {
	read := Rule{Tenant: tenant, Resolution: Raw, Selectors: [][]*labels.Matcher{selector}}
	for _, r := range append(slices.Clone(p.Rules), Rule{Resolution: Any, Keep: p.Keep}) {
		if r.About(tenant, Raw) && r.overlaps(&read) {
			expiry := horizon
			if r.Keep > 0 {
				expiry = max(horizon, now.Add(-r.Keep).UnixMilli())
			}
			expiries = append(expiries, expiry)
		}
		if r.covers(&read) {
			break
		}
	}
	if len(expiries) == 0 { // The selector contradicts itself.
		return []int64{horizon}
	}
	return expiries
}
