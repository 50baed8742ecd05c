package lifetime

import (
	"slices"

	"github.com/prometheus/prometheus/model/labels"
)

// Gap is a range of time, [From, To), that one expiry has given up and another keeps.
type Gap struct{ From, To int64 }

// Gaps are ranges in any order. They may overlap.
type Gaps []Gap

// End returns where the last gap within [from, to) ends, and whether there is one.
func (gaps Gaps) End(from, to int64) (end int64, found bool) {
	end = from
	for _, g := range gaps {
		if g.From < to && g.To > from {
			end = max(end, min(g.To, to))
		}
	}
	return end, end > from
}

// Lacks returns the ranges in which e has given up some series that o keeps. It errs towards
// a gap where the selectors do not tell whether such a series can exist.
func (e *Expiry) Lacks(o *Expiry) (gaps Gaps) {
	if e.Last <= o.First {
		return nil
	}
	inOther, inOwn := e.places(o), o.places(e)
	for i, own := range e.Cutoffs {
		for j, other := range o.Cutoffs {
			takenEarlier := inOther[i] < j || inOwn[j] < i
			if own.Oldest > other.Oldest && !takenEarlier && e.meets(i, o, j) {
				gaps = append(gaps, Gap{other.Oldest, own.Oldest})
			}
		}
	}
	return gaps
}

// places returns, for each cutoff, the number of the first one of o with the same selectors,
// or a number behind the last.
func (e *Expiry) places(o *Expiry) []int {
	places := make([]int, len(e.Cutoffs))
	for i, own := range e.Cutoffs {
		places[i] = slices.IndexFunc(o.Cutoffs, func(other Cutoff) bool {
			return slices.EqualFunc(own.Selectors, other.Selectors, slices.Equal)
		})
		if places[i] < 0 {
			places[i] = len(o.Cutoffs)
		}
	}
	return places
}

// meets reports whether a series may have both cutoff i of e and cutoff j of o.
func (e *Expiry) meets(i int, o *Expiry, j int) bool {
	for _, a := range selectorsOrAll(e.Cutoffs[i]) {
		for _, b := range selectorsOrAll(o.Cutoffs[j]) {
			if !compatible(a, b) || !compatible(b, a) {
				continue
			}
			both := slices.Concat(a, b)
			if !anyTakes(e.Cutoffs[:i], both) && !anyTakes(o.Cutoffs[:j], both) {
				return true
			}
		}
	}
	return false
}

func selectorsOrAll(c Cutoff) [][]*labels.Matcher {
	if c.Selectors == nil {
		return [][]*labels.Matcher{nil}
	}
	return c.Selectors
}

// anyTakes reports whether one of the cutoffs selects all series that satisfy ms.
func anyTakes(cutoffs []Cutoff, ms []*labels.Matcher) bool {
	return slices.ContainsFunc(cutoffs, func(c Cutoff) bool {
		return slices.ContainsFunc(c.Selectors, func(s []*labels.Matcher) bool { return implies(ms, s) })
	})
}

// Longer returns the expiry that gives each series the longer of its two lifetimes.
func (e *Expiry) Longer(o *Expiry) Expiry { return e.intersect(o) }
