package retention

import "slices"

// heldByDoubt counts the partitions that may lose samples once a doubted clock is believed.
func (p *Policy) heldByDoubt(parts []Partition, clocks Reading) (n int) {
	if clocks.Settles.IsZero() {
		return 0
	}
	for _, part := range parts {
		expires := func(r Rule) bool {
			keptNow := part.End > clocks.Believed.Add(-r.Keep).UnixMilli()
			return r.Keep > 0 && keptNow && part.Start < clocks.Settles.Add(-r.Keep).UnixMilli()
		}
		if slices.ContainsFunc(p.rulesIn(scope{part.Tenant, part.Resolution}), expires) {
			n++
		}
	}
	return n
}
