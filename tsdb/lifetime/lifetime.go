package lifetime

import (
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// Rule says how long samples are kept. Of a list the first one counts that
// applies to a tenant's samples of a resolution and selects the series; what none
// does is kept for ever.
type Rule struct {
	// Applies tells whether it is about a tenant's samples of a resolution; nil: it
	// is about all.
	Applies func(tenant series.TenantID, resolution uint8) bool
	// Selectors select the series that satisfy all matchers of one of them; nil: all.
	Selectors [][]*labels.Matcher
	// Keep is the age up to which samples are kept; 0: for ever.
	Keep time.Duration
}

// Forever is the cutoff of samples that are kept for ever.
const Forever = math.MinInt64

// Expiry is what has expired, at a moment, of a tenant's samples of a resolution.
type Expiry struct {
	Cutoffs []Cutoff // at least one; the last selects all series
	// Of all cutoffs: samples before First have expired whatever their series, those
	// from Last on have not.
	First, Last int64
}

// Cutoff is what follows from a rule that applies: samples before Oldest have expired.
type Cutoff struct {
	Rule      int // in the list of rules
	Selectors [][]*labels.Matcher
	Oldest    int64
}

// Never returns the expiry of samples that are kept for ever.
func Never() Expiry { return ExpiryAt(nil, 0, 0, time.Time{}) }

// ExpiryAt returns what has expired at a time by a list of rules.
func ExpiryAt(list []Rule, tenant series.TenantID, resolution uint8, now time.Time) Expiry {
	e := Expiry{First: math.MaxInt64, Last: math.MinInt64}
	add := func(c Cutoff) {
		e.Cutoffs = append(e.Cutoffs, c)
		e.First, e.Last = min(e.First, c.Oldest), max(e.Last, c.Oldest)
	}
	for number, l := range list {
		if l.Applies != nil && !l.Applies(tenant, resolution) {
			continue
		}
		c := Cutoff{Rule: number, Selectors: l.Selectors, Oldest: Forever}
		if l.Keep > 0 {
			c.Oldest = now.Add(-l.Keep).UnixMilli()
		}
		add(c)
		if l.Selectors == nil {
			return e
		}
	}
	add(Cutoff{Rule: len(list), Oldest: Forever})
	return e
}

// Narrow returns e without the cutoffs that no series has which satisfies ms, as far as
// their matchers tell.
func (e *Expiry) Narrow(ms []*labels.Matcher) Expiry {
	out := Expiry{First: math.MaxInt64, Last: math.MinInt64}
	for _, c := range e.Cutoffs {
		if c.Selectors != nil && !slices.ContainsFunc(c.Selectors, func(s []*labels.Matcher) bool { return compatible(ms, s) && compatible(s, ms) }) {
			continue
		}
		out.Cutoffs = append(out.Cutoffs, c)
		out.First, out.Last = min(out.First, c.Oldest), max(out.Last, c.Oldest)
		if slices.ContainsFunc(c.Selectors, func(s []*labels.Matcher) bool { return implies(ms, s) }) {
			break
		}
	}
	return out
}

// compatible reports whether no label that ms fix to a value is refused by others.
func compatible(ms, others []*labels.Matcher) bool {
	return !slices.ContainsFunc(ms, func(m *labels.Matcher) bool {
		return m.Type == labels.MatchEqual && slices.ContainsFunc(others, func(o *labels.Matcher) bool { return o.Name == m.Name && !o.Matches(m.Value) })
	})
}

// implies reports whether a series that satisfies ms satisfies others, too.
func implies(ms, others []*labels.Matcher) bool {
	return !slices.ContainsFunc(others, func(o *labels.Matcher) bool {
		return !slices.ContainsFunc(ms, func(m *labels.Matcher) bool {
			return m.Name == o.Name && (m.Type == labels.MatchEqual && o.Matches(m.Value) || m.Type == o.Type && m.Value == o.Value)
		})
	})
}

// Uniform reports whether all series are kept equally long.
func (e *Expiry) Uniform() bool { return e.First == e.Last }

// SameWithin reports whether o leaves of [from, to) what e does, of all series, as far as
// their cutoffs tell.
func (e *Expiry) SameWithin(o *Expiry, from, to int64) bool {
	return slices.EqualFunc(e.Cutoffs, o.Cutoffs, func(a, b Cutoff) bool {
		same := slices.EqualFunc(a.Selectors, b.Selectors, sameSelector)
		return same && min(max(a.Oldest, from), to) == min(max(b.Oldest, from), to)
	})
}

func sameSelector(a, b []*labels.Matcher) bool {
	return slices.EqualFunc(a, b, func(m, o *labels.Matcher) bool { return m.Type == o.Type && m.Name == o.Name && m.Value == o.Value })
}

// Oldest returns the time before which a series's samples have expired.
func (e *Expiry) Oldest(ls series.Labels) int64 {
	return e.Cutoffs[e.Find(func(m *labels.Matcher) bool { return m.Matches(string(ls.Get(m.Name))) })].Oldest
}

// Find returns the number of a series's cutoff. The function tells which matchers the
// series satisfies.
func (e *Expiry) Find(meets func(*labels.Matcher) bool) int {
	last := len(e.Cutoffs) - 1
	for i := range e.Cutoffs[:last] {
		for _, ms := range e.Cutoffs[i].Selectors {
			if !slices.ContainsFunc(ms, func(m *labels.Matcher) bool { return !meets(m) }) {
				return i
			}
		}
	}
	return last
}
