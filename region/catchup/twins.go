package catchup

import "slices"

// A copy with a label leaves one sample under two names: with the label here, and without it there. These are twins.
// Equal times and values alone make no twins: two installations may both have up = 1. The pedigree has to show a way
// by which the sample without the label has come from the region that the label stands for.

// kinship has the times in which a region's samples may be twins of those with some region's label.
type kinship struct {
	possible []span
	// doubtful are those of them in which a separate history may have equal samples.
	doubtful []span
}

// holder is a region, and the times of its own history that its present store has.
type holder struct {
	name string
	kept []span
}

// kinship compares a holder with the region that a label stands for. Sure are further times of twins.
func (p pedigree) kinship(h holder, origin string, sure ...span) kinship {
	sure = slices.Concat(sure, p.passed(origin, h.name))
	if h.name == origin {
		sure = append(sure, h.kept...)
	}
	shared := append(minus([]span{always}, p.own(origin)), p.mixed(origin)...)
	separate := slices.Concat(
		p.times(factMet, func(f fact) bool { return f.From == origin }),
		p.times(factOwn, func(f fact) bool { return f.By != origin }))
	return kinship{possible: union(slices.Concat(sure, shared)), doubtful: minus(overlap(shared, separate), sure)}
}

// mixed returns the times of own histories in which a region has sent or got samples by a queue.
func (p pedigree) mixed(region string) []span {
	return p.times(factMixed, func(f fact) bool { return f.By == region || f.From == region })
}

// passed returns the times that copies without a label have taken from one region to another, also through others.
func (p pedigree) passed(from, to string) []span {
	copies := slices.DeleteFunc(slices.Clone(p), func(f fact) bool { return f.Kind != factCopies || f.Name != "" })
	reached := map[string][]span{}
	for range copies {
		for _, f := range copies {
			if f.From != from {
				f.Spans = overlap(f.Spans, reached[f.From])
			}
			reached[f.By] = union(slices.Concat(reached[f.By], f.Spans))
		}
	}
	return reached[to]
}
