package retention

import (
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

// scope is the data of one tenant in one resolution.
type scope struct {
	tenant     string
	resolution Resolution
}

// cut says that some series were kept for before (0: for ever), and are kept for after, which
// is shorter.
type cut struct{ before, after time.Duration }

// KeepsMore reports whether p may keep something that o gives up. It errs towards true where
// the texts of two selectors do not tell whether a series can satisfy both.
func (p *Policy) KeepsMore(o *Policy) bool {
	if p.hasMoreSpace(o) {
		return true
	}
	if p.losesWindows(o) {
		return true
	}
	if p.Keep == o.Keep && p.Rules.YAML("") == o.Rules.YAML("") {
		return false
	}
	return slices.ContainsFunc(scopesOf(slices.Concat(p.Rules, o.Rules)), func(s scope) bool { return len(cuts(p.rulesIn(s), o.rulesIn(s))) > 0 })
}

// hasMoreSpace reports whether o may drop something for its size that p keeps.
func (p *Policy) hasMoreSpace(o *Policy) bool {
	larger := p.BytesMax == 0 || p.BytesMax > o.BytesMax
	return o.BytesMax > 0 && (larger || p.KeepMin > o.KeepMin)
}

// losesWindows reports whether p makes windows that o does not make, and keeps them longer than
// o keeps their samples.
func (p *Policy) losesWindows(o *Policy) bool {
	widths, _ := p.WidthsLackedBy(o)
	return slices.ContainsFunc(widths, func(width time.Duration) bool {
		return slices.ContainsFunc(scopesOf(slices.Concat(p.Rules, o.Rules)), func(s scope) bool {
			return s.resolution == Any && len(p.windowCuts(o, s.tenant, width)) > 0
		})
	})
}

// windowCuts compares how long p keeps a tenant's windows with how long o keeps the samples.
func (p *Policy) windowCuts(o *Policy, tenant string, width time.Duration) []cut {
	return cuts(p.rulesIn(scope{tenant, Resolution(width)}), o.rulesIn(scope{tenant, Raw}))
}

// scopesOf returns the scopes that rules tell apart. The empty tenant and Any stand for those
// that no rule names.
func scopesOf(rules Rules) (all []scope) {
	tenants, resolutions := []string{""}, []Resolution{Any}
	for i := range rules {
		tenants, resolutions = append(tenants, rules[i].Tenant), append(resolutions, rules[i].Resolution)
	}
	slices.Sort(tenants)
	slices.Sort(resolutions)
	resolutions = slices.Compact(resolutions)
	for _, tenant := range slices.Compact(tenants) {
		for _, resolution := range resolutions {
			all = append(all, scope{tenant, resolution})
		}
	}
	return all
}

// cuts returns the ways in which one list of rulesIn keeps series for less time than another.
func cuts(before, after Rules) (all []cut) {
	// No series of a rule gets past the first rule of the other list that covers it.
	lastBefore := make([]int, len(after))
	for j := range after {
		lastBefore[j] = before.firstCovering(&after[j])
	}
	for i := range before {
		b := &before[i]
		for j := range after.firstCovering(b) + 1 {
			c := cut{b.Keep, after[j].Keep}
			if i <= lastBefore[j] && longer(c.before, c.after) && !slices.Contains(all, c) && b.overlaps(&after[j]) {
				all = append(all, c)
			}
		}
	}
	return all
}

// rulesIn returns the rules about a scope, without their tenants and resolutions. The last one
// selects all series.
func (p *Policy) rulesIn(s scope) (list Rules) {
	for i := range p.Rules {
		r := &p.Rules[i]
		if !r.About(s.tenant, s.resolution) {
			continue
		}
		list = append(list, Rule{Resolution: Any, Keep: r.Keep, Selectors: r.Selectors, line: r.line})
		if r.Selectors == nil {
			return list
		}
	}
	return append(list, Rule{Resolution: Any, Keep: p.Keep})
}

// firstCovering returns the index of the first rule that is about all series of o.
func (l Rules) firstCovering(o *Rule) int {
	return slices.IndexFunc(l, func(r Rule) bool { return r.covers(o) })
}

// overlaps reports whether a series may satisfy selectors of both rules.
func (r *Rule) overlaps(o *Rule) bool {
	if r.Selectors == nil || o.Selectors == nil {
		return true
	}
	return slices.ContainsFunc(r.Selectors, func(ms []*labels.Matcher) bool {
		return slices.ContainsFunc(o.Selectors, func(others []*labels.Matcher) bool {
			_, _, apart := exclusive(slices.Concat(ms, others))
			return !apart
		})
	})
}

// longer reports whether a keeps longer than b; 0 is for ever.
func longer(a, b time.Duration) bool { return b > 0 && (a == 0 || a > b) }
