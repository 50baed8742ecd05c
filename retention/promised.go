package retention

import (
	"slices"
	"time"
)

// Promised returns the widths at which a tenant's days are to have windows: those that are made, and those that its rules name.
// Package tsdb/need says which stored data they need.
func (p *Policy) Promised(tenant string) []time.Duration {
	widths := slices.Clone(p.Widths)
	for i := range p.Rules {
		if r := &p.Rules[i]; r.Resolution > Raw && r.About(tenant, r.Resolution) {
			widths = append(widths, time.Duration(r.Resolution))
		}
	}
	slices.Sort(widths)
	return slices.Compact(widths)
}

// Keeps reports whether some series of a tenant's partition that ends at a millisecond have not expired in a resolution.
func (p *Policy) Keeps(tenant string, resolution Resolution, end int64, now time.Time) bool {
	return !p.tooOld(&Partition{Tenant: tenant, Resolution: resolution, End: end}, now)
}

// Policies returns the policy in force, followed by those whose grace runs.
func (h History) Policies() []Policy {
	all := []Policy{h.Policy}
	for _, f := range h.Formers {
		all = append(all, f.Policy)
	}
	return all
}
