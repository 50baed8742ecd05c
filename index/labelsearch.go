package index

import (
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// LabelQuery asks for label names or values among the series that Match returns.
type LabelQuery struct {
	Tenant   series.TenantID
	Matchers []*labels.Matcher
	Since    uint32
	// InRange sets marked[i] if refs[i] has samples in the wanted time range; nil marks all. It
	// is also called with series that the query does not select. It may call EachLabels, but must
	// not search, sort or sweep.
	InRange func(refs []Ref, marked []bool)
	// Limit is how many of the first results are wanted; 0 means all.
	Limit int
	// Ended is that of PrepareUntil.
	Ended func() error
	// Fits is asked before SearchValues copies so many values with so much text. If it says no,
	// the search returns nothing. It may be nil.
	Fits func(values, textBytes int) bool
}

// SearchNames returns the label names of the selected series, sorted.
func (t *Table) SearchNames(q LabelQuery) []string {
	snapshot := t.snapshot()
	defer snapshot.close()
	s, possible := snapshot.search(q.Tenant, PrepareUntil(q.Ended, q.Matchers))
	if !possible {
		return nil
	}
	if len(q.Matchers) == 0 {
		return s.usedNames(q)
	}
	var names []string
	switch hint := s.hint(""); {
	case s.proves(q, hint):
		names = slices.Clone(hint.names)
	case s.isLarge(0):
		names = s.searchNames(q, s.possibleNames(hint))
	default:
		names = s.namesOf(q.inRange(s.match(q.Since, nil)))
	}
	slices.Sort(names)
	return names[:q.cut(len(names))]
}

// SearchValues returns the values that a label has among the selected series, sorted.
func (t *Table) SearchValues(q LabelQuery, name string) []string {
	snapshot := t.snapshot()
	defer snapshot.close()
	s, possible := snapshot.search(q.Tenant, PrepareUntil(q.Ended, q.Matchers))
	pairs := s.pairsOf(name)
	if !possible || len(pairs) == 0 {
		return nil
	}
	if name == series.MetricName {
		if hint := s.hint(name); s.proves(q, hint) {
			return slices.Clone(hint.names[:q.cut(len(hint.names))])
		}
	}
	ids, sorted := s.firstValues(q, name, len(pairs))
	if !sorted {
		ids = s.allValues(q, pairs)
		s.sortPairs(ids, new(sortRoom))
	}
	ids = ids[:q.cut(len(ids))]
	textBytes := 0
	for _, id := range ids {
		textBytes += len(s.value(id))
	}
	if q.Fits != nil && !q.Fits(len(ids), textBytes) {
		return nil
	}
	values := make([]string, len(ids))
	for i := range values {
		values[i] = string(s.value(ids[i]))
	}
	return values
}

// cut returns how many of n results are wanted.
func (q LabelQuery) cut(n int) int {
	if q.Limit > 0 {
		return min(n, q.Limit)
	}
	return n
}

// inRange filters refs in place.
func (q LabelQuery) inRange(refs []Ref) []Ref {
	if q.InRange == nil {
		return refs
	}
	marked := make([]bool, len(refs))
	q.InRange(refs, marked)
	kept := refs[:0]
	for i, ref := range refs {
		if marked[i] {
			kept = append(kept, ref)
		}
	}
	return kept
}

// usedNames looks for one series of each name, in order, until it reaches the limit.
func (s *search) usedNames(q LabelQuery) (used []string) {
	names := s.names()
	slices.SortFunc(names, func(a, b labelName) int { return strings.Compare(a.name, b.name) })
	for _, name := range names {
		found := false
		s.eachPostings(name.pairs, func(_ pairID, refs []Ref) bool {
			found, _ = s.witness(q, refs)
			return !found
		})
		if !found {
			continue
		}
		if used = append(used, name.name); len(used) == q.Limit {
			break
		}
	}
	return used
}

// allValues returns those of the pairs of a name that the selected series have, in no order.
func (s *search) allValues(q LabelQuery, pairs []pairID) (ids []pairID) {
	switch {
	case len(q.Matchers) == 0:
		s.eachPostings(pairs, func(id pairID, refs []Ref) bool {
			if found, _ := s.witness(q, refs); found {
				ids = append(ids, id)
			}
			return true
		})
		return ids
	case s.probeValues(q, pairs):
		return slices.Clone(pairs)
	case s.isLarge(len(pairs)):
		return s.searchValues(q, pairs)
	}
	// Mostly the first series of each value is in the range.
	refs := s.matchValues(q.Since, pairs)
	n := len(refs)
	if refs = q.inRange(refs); len(refs) < n {
		refs = q.inRange(s.match(q.Since, nil))
	}
	seen := make([]bool, len(pairs)) // by position
	for _, ref := range refs {
		if id, at := s.among(pairs, s.labels(s.entry(ref))); at >= 0 && !seen[at] {
			seen[at] = true
			ids = append(ids, id)
		}
	}
	return ids
}

// namesOf returns the distinct label names of refs.
func (s *snapshot) namesOf(refs []Ref) (names []string) {
	seen, known := make([]uint64, len(s.pairs)/64+1), map[string]bool{}
	for _, ref := range refs {
		for _, id := range s.labels(s.entry(ref)) {
			if seen[id/64]>>(id%64)&1 == 0 {
				seen[id/64] |= 1 << (id % 64)
				names = s.appendName(names, known, id)
			}
		}
	}
	return names
}

// appendName appends the name of a pair, unless it is known.
func (s *snapshot) appendName(names []string, known map[string]bool, id pairID) []string {
	name, _, _, _ := s.segment(id).CutPair()
	if known[string(name)] {
		return names
	}
	text := string(name)
	known[text] = true
	return append(names, text)
}

// labelSearch looks for one selected series for each name or value.
//
//  1. Mark the series that satisfy the matchers in a bit set, from postings alone (refSet).
//  2. Take a few marked series from the postings of each open name or value (propose).
//  3. Ask which of them are in the range.
//  4. Close the names or values that have such a series (confirm). Repeat from 2 with more.
type labelSearch struct {
	search *search
	query  LabelQuery
	named  map[string]bool // the names that were found; nil when values are wanted

	untried refSet // each series is proposed once
	open    []postingsCursor
	refs    []Ref
	owners  []int32 // the cursor that proposed each of refs

	foundNames []string
	foundPairs []pairID
}

// postingsCursor walks the postings of some pairs of a name, newest first.
type postingsCursor struct {
	name        *labelName
	first, pair int32 // positions in the name's pairs; pair descends to first
	left        int32 // postings of the pair still ahead
	stride      int32 // 0 before a pair is entered
	found       bool
}

const (
	// searchShare is the share of all series from which a search beats visiting the
	// selected ones: testing a bit costs about a thirtieth of a visit.
	searchShare = 24
	// searchProbes is how many postings of a long list are tried first, evenly spaced.
	// Postings are in order of age, so this soon finds a series of a past range.
	searchProbes = 64
	// proposedMax bounds the series of one round.
	proposedMax = 1 << 16
)

// isLarge reports whether a labelSearch among so many values beats visiting the selected series.
func (s *search) isLarge(values int) bool {
	if s.base < 0 {
		return true
	}
	n := s.conditions[s.base].total
	return n*searchShare >= s.live && n >= values
}

func (s *search) searchNames(q LabelQuery, names []labelName) []string {
	l := labelSearch{search: s, query: q, named: map[string]bool{}}
	for i := range names {
		l.open = append(l.open, postingsCursor{name: &names[i], pair: int32(len(names[i].pairs) - 1)})
	}
	l.run()
	return l.foundNames
}

func (s *search) searchValues(q LabelQuery, pairs []pairID) []pairID {
	l := labelSearch{search: s, query: q, open: make([]postingsCursor, len(pairs))}
	owner := &labelName{pairs: pairs}
	for i := range l.open {
		l.open[i] = postingsCursor{name: owner, first: int32(i), pair: int32(i)}
	}
	l.run()
	return l.foundPairs
}

func (s *labelSearch) run() {
	s.untried = s.search.refSet()
	var marked []bool
	for each := 1; len(s.open) > 0; each = min(2*each, proposedMax) {
		s.propose(each)
		marked = slices.Grow(marked[:0], len(s.refs))[:len(s.refs)]
		for i := range marked {
			marked[i] = s.query.InRange == nil
		}
		if s.query.InRange != nil {
			s.query.InRange(s.refs, marked)
		}
		s.confirm(marked)
	}
}

// propose takes up to each series from every open cursor.
func (s *labelSearch) propose(each int) {
	s.search.lock()
	defer s.search.unlock()
	s.refs, s.owners = s.refs[:0], s.owners[:0]
	for i := 0; i < len(s.open) && len(s.refs) < proposedMax; i++ {
		s.advanceLocked(&s.open[i], len(s.refs)+each)
		for len(s.owners) < len(s.refs) {
			s.owners = append(s.owners, int32(i))
		}
	}
}

// advanceLocked appends untried series of a cursor to refs, until it has limit entries.
func (s *labelSearch) advanceLocked(c *postingsCursor, limit int) {
	var one [1]Ref
	for c.pair >= c.first {
		list := s.search.postingsLocked(c.name.pairs[c.pair], &one)
		if c.stride == 0 {
			c.left, c.stride = int32(len(list)), int32(len(list)/searchProbes|1)
		}
		s.search.spendLocked(1 + int(c.left/c.stride))
		untried, stride := s.untried, int(c.stride)
		for at := untried.lastIn(list, int(c.left)-1, stride); at >= 0; at = untried.lastIn(list, at-stride, stride) {
			untried.remove(list[at])
			s.refs = append(s.refs, list[at])
			if len(s.refs) == limit {
				c.left = int32(at + 1 - stride)
				return
			}
		}
		if stride > 1 {
			c.left, c.stride = int32(len(list)), 1
		} else {
			c.pair, c.stride = c.pair-1, 0
		}
	}
}

// confirm records what the marked series prove, and closes the cursors that are done.
func (s *labelSearch) confirm(marked []bool) {
	for i, ref := range s.refs {
		c := &s.open[s.owners[i]]
		if !marked[i] || c.found {
			continue
		}
		switch e := s.search.entry(ref); {
		case !s.search.has(e) || !e.seenSince(s.query.Since):
		case s.named == nil:
			c.found = true
			s.foundPairs = append(s.foundPairs, c.name.pairs[c.first])
		default: // no other cursor will propose the series, so all its names count now
			for _, id := range s.search.labels(e) {
				s.foundNames = s.search.appendName(s.foundNames, s.named, id)
			}
		}
	}
	s.open = slices.DeleteFunc(s.open, func(c postingsCursor) bool { return c.found || c.pair < c.first || s.named[c.name.name] })
}

// refSet returns the series of all tenants that satisfy the conditions.
func (s *search) refSet() refSet {
	var set refSet
	if s.base >= 0 {
		set = s.postingsSet(s.conditions[s.base].ids)
	} else {
		set = s.assigned()
	}
	for i, c := range s.conditions {
		if i == s.base {
			continue
		}
		for word, bits := range s.postingsSet(c.ids) {
			if c.exclude {
				bits = ^bits
			}
			set[word] &= bits
		}
	}
	return set
}

// prefilter returns the series of a second condition, if marking them costs less than
// visiting the series of the base that they rule out. Otherwise it returns nil.
func (s *search) prefilter() refSet {
	const baseMin, ratioMax = 1024, 16
	base := s.conditions[s.base].total
	if base < baseMin {
		return nil
	}
	for i := range s.conditions {
		if c := &s.conditions[i]; i != s.base && !c.exclude && c.total <= min(ratioMax*base, s.live/2) {
			return s.postingsSet(c.ids)
		}
	}
	return nil
}
