package index

import (
	"maps"
	"slices"
	"strconv"
)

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
	// hintedMax bounds the names of a hint.
	hintedMax = 4096
	// A hint is made of at least hintSeriesMin series, and at most of the share hintShare of all.
	hintSeriesMin = 128
	hintShare     = 8
)

// nameHint says which label names, or which metric names, a tenant's series with one pair have.
// A search leaves out all other names, and tries the newest series of each name first.
type nameHint struct {
	visited int      // postings
	names   []string // sorted
	newest  []Ref    // of each name
	tooMany bool     // names are not listed
}

// hint returns the label names that the series of a search may have, or their values of a label
// if that is not empty. It returns nil if there is no hint.
func (s *search) hint(label string) (hint *nameHint) {
	if s.base < 0 || s.unposted {
		return nil
	}
	base := &s.conditions[s.base]
	if len(base.ids) != 1 || base.total < hintSeriesMin || base.total*hintShare > s.live {
		return nil
	}
	key := memoKey{kind: memoNames, number: uint32(base.ids[0]), name: label, text: strconv.FormatUint(uint64(s.tenant), 10)}
	if hint, _ = s.table.reads.memo.Get(key).(*nameHint); hint == nil {
		hint = new(nameHint)
	}
	s.eachPostings(base.ids, func(_ pairID, refs []Ref) bool {
		if hint.visited < len(refs) && !hint.tooMany {
			hint = s.extendHint(hint, label, refs)
			s.table.reads.memo.put(key, hint, hint.bytes())
		}
		if hint.visited > len(refs) || hint.tooMany { // a later snapshot has series that this one must not read
			hint = nil
		}
		return true
	})
	return hint
}

// extendHint returns a hint of all refs, of which old has visited the first.
func (s *search) extendHint(old *nameHint, label string, refs []Ref) *nameHint {
	seen, newest := make([]uint64, len(s.pairs)/64+1), map[string]Ref{}
	for _, ref := range slices.Backward(refs[old.visited:]) {
		e := s.entry(ref)
		if !s.has(e) {
			continue
		}
		for _, id := range s.labels(e) {
			if seen[id/64]>>(id%64)&1 != 0 {
				continue
			}
			seen[id/64] |= 1 << (id % 64)
			text, value, _, _ := s.segment(id).CutPair()
			if label != "" {
				if string(text) != label {
					continue
				}
				text = value
			}
			if newest[string(text)] == 0 && len(newest) <= hintedMax {
				newest[string(text)] = ref
			}
		}
	}
	for i, name := range old.names {
		if newest[name] == 0 {
			newest[name] = old.newest[i]
		}
	}
	if len(newest) > hintedMax {
		return &nameHint{tooMany: true}
	}
	hint := &nameHint{visited: len(refs), names: slices.Sorted(maps.Keys(newest))}
	for _, name := range hint.names {
		hint.newest = append(hint.newest, newest[name])
	}
	return hint
}

// proves reports whether a query selects the newest series of each name of a hint, which may be nil.
func (s *search) proves(q LabelQuery, hint *nameHint) bool {
	if hint == nil || slices.ContainsFunc(hint.newest, func(ref Ref) bool { return !s.selects(ref, q.Since) }) {
		return false
	}
	return len(q.inRange(slices.Clone(hint.newest))) == len(hint.newest)
}

// possibleNames returns the label names of a hint, or all if it is nil.
func (s *search) possibleNames(hint *nameHint) []labelName {
	if hint == nil {
		return s.names()
	}
	names := make([]labelName, len(hint.names))
	for i, name := range hint.names {
		names[i] = labelName{name: name, pairs: s.pairsOf(name)}
	}
	return names
}

func (h *nameHint) bytes() int {
	n := 16*cap(h.names) + 4*cap(h.newest)
	for _, name := range h.names {
		n += len(name)
	}
	return n
}
