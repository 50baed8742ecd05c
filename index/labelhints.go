package index

import "slices"

// Two shortcuts of a label search, for what dashboards ask most.

const (
	// probedValuesMax is up to how many values a label is probed, probesMax with how many
	// series each.
	probedValuesMax = 16
	probesMax       = 32
)

// probeValues reports whether a label has few values, and a few series of each value prove that
// all are among the selected ones. That spares marking the selected series.
func (s *search) probeValues(q LabelQuery, pairs []pairID) bool {
	if len(pairs) > probedValuesMax {
		return false
	}
	var witnesses []Ref
	s.eachPostings(pairs, func(_ pairID, refs []Ref) bool {
		for at := len(refs) - 1; at >= 0; at -= len(refs)/probesMax | 1 {
			if s.selects(refs[at], q.Since) {
				witnesses = append(witnesses, refs[at])
				return true
			}
		}
		return false
	})
	return len(witnesses) == len(pairs) && len(q.inRange(witnesses)) == len(pairs)
}

const (
	// hintedNamesMax bounds the names of a hint.
	hintedNamesMax = 256
	// hintShare is the largest share of all series that a hint is made of.
	hintShare = 8
)

// nameHint says which label names the series of a pair have. A search for the names of
// a metric then leaves out the postings of all other names.
type nameHint struct {
	visited int // postings
	names   []string
}

// possibleNames returns the names that the series of a search may have.
func (s *search) possibleNames() []labelName {
	if s.base < 0 || len(s.conditions[s.base].ids) != 1 || s.conditions[s.base].total*hintShare > s.live || s.unposted {
		return s.names()
	}
	ids := s.conditions[s.base].ids
	key := memoKey{kind: memoNames, number: uint32(ids[0])}
	hint, _ := s.table.reads.memo.Get(key).(*nameHint)
	if hint == nil {
		hint = new(nameHint)
	}
	s.eachPostings(ids, func(_ pairID, refs []Ref) bool {
		if hint.visited < len(refs) && len(hint.names) <= hintedNamesMax {
			names := append(s.namesOf(refs[hint.visited:]), hint.names...)
			slices.Sort(names)
			hint = &nameHint{visited: len(refs), names: slices.Compact(names)}
			s.table.reads.memo.put(key, hint, hint.bytes())
		}
		return true
	})
	if len(hint.names) > hintedNamesMax {
		return s.names()
	}
	names := make([]labelName, len(hint.names))
	for i, name := range hint.names {
		names[i] = labelName{name: name, pairs: s.pairsOf(name)}
	}
	return names
}

func (h *nameHint) bytes() int {
	n := 16 * cap(h.names)
	for _, name := range h.names {
		n += len(name)
	}
	return n
}
