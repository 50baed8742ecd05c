package lifetime

import (
	"slices"

	"github.com/prometheus/prometheus/model/labels"
)

// pairsMax bounds the cutoffs of an intersection. Above it the other expiry counts with
// its oldest cutoff for all series, which removes less.
const pairsMax = 1024

// intersect returns what has expired by both e and o: each series gets the older of its two
// cutoffs. Which cutoffs the result has depends on the selectors only, never on the times.
func (e *Expiry) intersect(o *Expiry) Expiry {
	var cutoffs []Cutoff
	if n := o.selectors(); n > 1 && n*e.selectors() <= pairsMax {
		cutoffs = e.pairs(o)
	} else {
		cutoffs = slices.Clone(e.Cutoffs)
		for i := range cutoffs {
			cutoffs[i].Oldest = min(cutoffs[i].Oldest, o.First)
		}
	}
	out := Expiry{Cutoffs: cutoffs, First: cutoffs[0].Oldest, Last: cutoffs[0].Oldest}
	for _, c := range cutoffs {
		out.First, out.Last = min(out.First, c.Oldest), max(out.Last, c.Oldest)
	}
	return out
}

// selectors counts the selectors of all cutoffs; the last cutoff counts as one.
func (e *Expiry) selectors() int {
	n := 1
	for _, c := range e.Cutoffs {
		n += len(c.Selectors)
	}
	return n
}

// pairs splits each cutoff of e by those of o. The first pair that selects a series consists
// of its first cutoffs in both.
func (e *Expiry) pairs(o *Expiry) (all []Cutoff) {
	for _, c := range e.Cutoffs {
		if c.Selectors == nil {
			for _, d := range o.Cutoffs {
				all = append(all, Cutoff{Rule: c.Rule, Selectors: d.Selectors, Oldest: min(c.Oldest, d.Oldest)})
			}
		}
		for _, ms := range c.Selectors {
			narrow := o.Narrow(ms).Cutoffs
			for i, d := range narrow {
				selectors := [][]*labels.Matcher{ms} // the last one takes all that is left
				if i < len(narrow)-1 {
					selectors = nil
					for _, more := range d.Selectors {
						selectors = append(selectors, slices.Concat(ms, more))
					}
				}
				all = append(all, Cutoff{Rule: c.Rule, Selectors: selectors, Oldest: min(c.Oldest, d.Oldest)})
			}
		}
	}
	return all
}
