package index

import (
	"slices"

	"github.com/prometheus/prometheus/model/labels"
)

// A selector may have thousands of matchers, and each may test all values of a label. So their evaluation
// ends with the request, and all matchers of one label become one condition, which bounds memory and tests.

// matchersFew is up to how many matchers a search does neither.
const matchersFew = 16

// PrepareUntil is Prepare for matchers whose evaluation stops once ended fails. Ended may be nil. A search of the
// table then finds nothing, so its caller has to ask ended afterwards.
func PrepareUntil(ended func() error, ms []*labels.Matcher) []Matcher {
	prepared := Prepare(ms)
	if len(prepared) > matchersFew {
		for i := range prepared {
			prepared[i].Ended = ended
		}
	}
	return prepared
}

// Err returns why the matcher is not to be evaluated any more, or nil.
func (m Matcher) Err() error {
	if m.Ended == nil {
		return nil
	}
	return m.Ended()
}

// evaluateAll returns the one condition of matchers that have the same name.
func (s *snapshot) evaluateAll(ms []Matcher) (all condition, possible bool) {
	for i, m := range ms {
		if m.Err() != nil {
			return all, false
		}
		c, possible := s.evaluate(m)
		if possible && i > 0 {
			c, possible = s.complete(both(all, c))
		}
		if !possible {
			return c, false
		}
		all = c
	}
	return all, true
}

// both returns the ids of two conditions on one label together. No series has two pairs of a name.
func both(a, b condition) condition {
	if a.exclude && b.exclude {
		return condition{exclude: true, ids: append(slices.DeleteFunc(slices.Clone(a.ids), b.covers), b.ids...)}
	}
	if a.exclude {
		a, b = b, a
	}
	return condition{ids: slices.DeleteFunc(slices.Clone(a.ids), func(id pairID) bool { return b.covers(id) == b.exclude })}
}

// covers is has for a pair that may be newer than the condition.
func (c *condition) covers(id pairID) bool {
	return (c.set == nil || int(id/64) < len(c.set)) && c.has(id)
}
