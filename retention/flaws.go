package retention

import (
	"fmt"
	"slices"
	"time"
)

// Flaw is a rule that does not fit the windows that are made.
type Flaw struct {
	Line int // of the rule in its file
	Text string
	// Unmade says that the rule counts on windows which nobody makes. Other flaws only cost space.
	Unmade bool
}

// Flaws returns the rules that count on windows which nobody makes, and those that end samples
// before their partition can have windows.
func (p *Policy) Flaws(partitionWidth time.Duration) (all []Flaw) {
	widths := p.Widths
	named := slices.ContainsFunc(p.Rules, func(r Rule) bool { return r.Resolution > Raw })
	for i := range p.Rules {
		r := &p.Rules[i]
		switch {
		case r.Resolution > Raw && !slices.Contains(widths, time.Duration(r.Resolution)):
			all = append(all, Flaw{Line: r.line, Unmade: true, Text: fmt.Sprintf(
				"retention policy %d keeps %s windows (%s), but downsample.widths does not make them, so the data to make them of stays on disk: add %s to downsample.widths, or remove the policy",
				i+1, r.Resolution, KeepText(r.Keep), r.Resolution)})
		case r.Resolution == Raw && len(widths) == 0 && !named && p.windowsOutlast(r, []time.Duration{time.Hour}): // no rule tells widths apart
			all = append(all, Flaw{Line: r.line, Unmade: true, Text: fmt.Sprintf(
				"retention policy %d keeps samples for %s and their windows for longer, but downsample.widths makes none, so nothing is left after %[2]s: set downsample.widths, or remove resolution from the policy",
				i+1, KeepText(r.Keep))})
		case r.Resolution <= Raw && longer(partitionWidth, r.Keep) && p.windowsOutlast(r, widths):
			all = append(all, Flaw{Line: r.line, Text: fmt.Sprintf(
				"retention policy %d keeps samples for %s, but their windows are stored only when a partition of %s is over, so the samples stay on disk until then: a narrower storage.partition-width frees their space sooner",
				i+1, KeepText(r.Keep), KeepText(partitionWidth))})
		}
	}
	return all
}

// windowsOutlast reports whether windows of some series of r are kept longer than r keeps
// their samples.
func (p *Policy) windowsOutlast(r *Rule, widths []time.Duration) bool {
	own := Rule{Resolution: Any, Selectors: r.Selectors}
	for _, s := range scopesOf(p.Rules) {
		if s.resolution != Any || !r.About(s.tenant, Raw) {
			continue
		}
		for _, width := range widths {
			list := p.rulesIn(scope{s.tenant, Resolution(width)})
			if slices.ContainsFunc(list[:list.firstCovering(&own)+1], func(w Rule) bool { return longer(w.Keep, r.Keep) && w.overlaps(&own) }) {
				return true
			}
		}
	}
	return false
}
