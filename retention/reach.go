package retention

import (
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
)

// Shortfall is a setting that keeps series of a selector for less time than somebody looks back.
type Shortfall struct {
	Policy int // its number in the list; 0: retention.time
	Keep   time.Duration
	// Whole says that the policy matches all series of the selector. Otherwise it may match none of them.
	Whole bool
	// Aimed says that the policy has a match, which covers the selector or names its metric.
	Aimed bool
}

// Shortfall returns the setting that ends series of a selector before they reach an age. Series
// whose windows reach that age have none.
func (p *Policy) Shortfall(tenant string, selector []*labels.Matcher, age time.Duration) (longest Shortfall, found bool) {
	for _, width := range append([]time.Duration{0}, p.Widths...) {
		read := Rule{Tenant: tenant, Resolution: Resolution(width), Selectors: [][]*labels.Matcher{selector}}
		s := p.shortfallOf(&read, age)
		if s.Keep == 0 {
			return Shortfall{}, false
		}
		if s.Keep > longest.Keep {
			longest = s
		}
	}
	return longest, true
}

// shortfallOf is Shortfall in one resolution. It prefers the setting that most surely applies.
func (p *Policy) shortfallOf(read *Rule, age time.Duration) (found Shortfall) {
	for i := range p.Rules {
		r := &p.Rules[i]
		if !r.About(read.Tenant, read.Resolution) || !r.overlaps(read) {
			continue
		}
		s := Shortfall{Policy: i + 1, Keep: r.Keep, Whole: r.covers(read)}
		s.Aimed = r.Selectors != nil && s.Whole || r.namesMetrics() && read.namesOneMetric()
		if longer(age, r.Keep) && (found.Keep == 0 || s.Aimed || s.Whole && !found.Aimed) {
			found = s
		}
		if s.Whole {
			return found
		}
	}
	if longer(age, p.Keep) && !found.Aimed {
		return Shortfall{Keep: p.Keep, Whole: true}
	}
	return found
}

// namesMetrics reports whether each selector of the rule has a matcher for the metric's name.
func (r *Rule) namesMetrics() bool {
	return r.Selectors != nil && !slices.ContainsFunc(r.Selectors, func(ms []*labels.Matcher) bool {
		return !slices.ContainsFunc(ms, func(m *labels.Matcher) bool { return m.Name == model.MetricNameLabel })
	})
}

func (r *Rule) namesOneMetric() bool {
	return slices.ContainsFunc(r.Selectors[0], func(m *labels.Matcher) bool {
		return m.Name == model.MetricNameLabel && m.Type == labels.MatchEqual
	})
}

// String names the setting, and what it keeps.
func (s Shortfall) String() string {
	switch {
	case s.Policy == 0:
		return "retention.time keeps only " + KeepText(s.Keep)
	case s.Whole:
		return fmt.Sprintf("retention policy %d keeps only %s", s.Policy, KeepText(s.Keep))
	}
	return fmt.Sprintf("retention policy %d keeps only %s of any series that it matches", s.Policy, KeepText(s.Keep))
}
