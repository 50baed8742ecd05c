package index

import (
	"bytes"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// A query with a limit wants the first series or values in order. One pass finds the first few
// hundred, whatever their time range, and the memo keeps them. Later queries offer only what came
// since, and walk the list until the limit is reached. If too few are in the range, the list is made longer.

const (
	// firstMin and firstMax bound how long such a list is, and firstGrowth is the factor between two tries.
	firstMin    = 256
	firstMax    = 1 << 16
	firstGrowth = 16
	// offeredMax is up to how many new series are tested one by one.
	offeredMax = 1 << 14
)

// firstSeries holds the first series, up to size, that satisfied some matchers at one moment.
type firstSeries struct {
	refs []Ref
	size int
	at   extent
}

// firstValues holds the first pairs, up to size, among the tested ones of a name.
type firstValues struct {
	ids    []pairID
	size   int
	tested int
}

// First returns the first q.Limit series in label order among those that Match returns and that
// are in the range. It returns false if the caller is better off sorting all.
func (t *Table) First(q LabelQuery) (refs []Ref, ok bool) {
	s := t.snapshot()
	defer s.close()
	if s.unposted || q.Limit > s.seriesOf(q.Tenant)/4 {
		return nil, false
	}
	for size := max(2*q.Limit, firstMin); size <= firstMax; size *= firstGrowth {
		first := s.firstSeries(q, size)
		refs = refs[:0]
		for run := range slices.Chunk(first.refs, q.Limit) {
			from := len(refs)
			for _, ref := range run {
				if e := s.entry(ref); e.live && e.seenSince(q.Since) {
					refs = append(refs, ref)
				}
			}
			if refs = refs[:from+len(q.inRange(refs[from:]))]; len(refs) >= q.Limit {
				return refs[:q.Limit], true
			}
		}
		if len(first.refs) < first.size {
			return refs, true
		}
		size = first.size
	}
	return nil, false
}

// firstSeries returns a list of that size or more.
func (s *snapshot) firstSeries(q LabelQuery, size int) *firstSeries {
	key := memoKey{kind: memoFirstSeries, number: uint32(q.Tenant), text: MatchersText(q.Matchers)}
	kept, _ := s.table.reads.memo.Get(key).(*firstSeries)
	l := least[Ref]{size: size, compare: s.comparer()}
	switch {
	case kept == nil || kept.size < size || kept.at.series > s.start.series || s.start.series-kept.at.series > offeredMax:
		if found, possible := s.search(q.Tenant, PrepareUntil(q.Ended, q.Matchers)); possible {
			found.each(func(candidates []Ref) {
				for _, ref := range candidates {
					if e := s.entry(ref); found.has(e) && found.accepts(s.labels(e)) {
						l.offer(ref)
					}
				}
			})
		} else if q.Ended != nil && q.Ended() != nil {
			return &firstSeries{size: size} // It is not kept.
		}
	case kept.at.series == s.start.series:
		return kept
	default:
		l.resume(kept.refs, kept.size)
		s.eachSince(kept.at, q, l.offer)
	}
	first := &firstSeries{refs: l.sorted(), size: l.size, at: s.start}
	s.table.reads.memo.put(key, first, 4*cap(first.refs))
	return first
}

// eachSince visits the series that came between an earlier moment and the snapshot's, and that
// satisfy the matchers of q.
func (s *snapshot) eachSince(earlier extent, q LabelQuery, visit func(Ref)) {
	var ls series.Labels
	rejects := func(m *labels.Matcher) bool { return !m.Matches(textOf(ls.Get(m.Name))) }
	test := func(ref Ref) {
		if s.entry(ref).tenant != q.Tenant {
			return
		}
		ls = s.appendLabels(ls[:0], ref)
		if !slices.ContainsFunc(q.Matchers, rejects) {
			visit(ref)
		}
	}
	earlier.eachReused(s.start, test)
	for ref := earlier.top; ref < s.start.top; ref++ {
		test(ref)
	}
}

// MatchersText names matchers, as long as their order is the same.
func MatchersText(ms []*labels.Matcher) string {
	var text strings.Builder
	for _, m := range ms {
		text.WriteString(m.String())
		text.WriteByte(',')
	}
	return text.String()
}

// firstValues returns the first q.Limit pairs of a label among the selected series. It returns
// false if looking at all these series, or all of so many values, costs less.
func (s *search) firstValues(q LabelQuery, name string, values int) (ids []pairID, ok bool) {
	if q.Limit == 0 || q.Limit > values/4 || values < firstMin {
		return nil, false
	}
	budget := s.seriesOf(q.Tenant)
	if s.base >= 0 {
		budget = min(budget, s.conditions[s.base].total)
	}
	if budget == 0 || q.Limit*(s.live/budget) > budget { // one series of so many is a witness
		return nil, false
	}
	for size := max(2*q.Limit, firstMin); size <= firstMax; size *= firstGrowth {
		first := s.firstPairs(name, size)
		ids = ids[:0]
		s.eachPostings(first.ids, func(id pairID, refs []Ref) bool {
			found, visited := s.witness(q, refs)
			if found {
				ids = append(ids, id)
			}
			budget -= visited
			return len(ids) < q.Limit && budget >= 0
		})
		if len(ids) == q.Limit || budget >= 0 && len(first.ids) < first.size {
			return ids, true
		}
		if budget < 0 {
			break
		}
		size = first.size
	}
	return nil, false
}

// witness reports whether one of refs is selected and in the range, and how many it looked at.
func (s *search) witness(q LabelQuery, refs []Ref) (found bool, visited int) {
	for n := 1; visited < len(refs); n = min(2*n, PageRefs) {
		s.selected = s.selected[:0]
		for ; visited < len(refs) && len(s.selected) < n; visited++ {
			if ref := refs[len(refs)-1-visited]; s.selects(ref, q.Since) {
				s.selected = append(s.selected, ref)
			}
		}
		if len(s.selected) > 0 && len(q.inRange(s.selected)) > 0 {
			return true, visited
		}
	}
	return false, visited
}

// firstPairs returns a list of that size or more.
func (s *snapshot) firstPairs(name string, size int) *firstValues {
	key := memoKey{kind: memoFirstValues, name: name}
	kept, _ := s.table.reads.memo.Get(key).(*firstValues)
	pairs := s.pairsOf(name) // fetched afterwards, so that it has all that were tested
	value := s.valueOf(name)
	l := least[pairID]{size: size, compare: func(a, b pairID) int { return bytes.Compare(value(a), value(b)) }}
	untested := pairs
	if kept != nil && kept.size >= size {
		if kept.tested == len(pairs) {
			return kept
		}
		l.resume(kept.ids, kept.size)
		untested = pairs[kept.tested:]
	}
	for _, id := range untested {
		l.offer(id)
	}
	first := &firstValues{ids: l.sorted(), size: l.size, tested: len(pairs)}
	s.table.reads.memo.put(key, first, 4*cap(first.ids))
	return first
}

// least keeps the size least of what it is offered.
type least[T any] struct {
	size    int
	compare func(a, b T) int
	list    []T
	full    bool // list[:size] is sorted, and nothing greater is wanted
}

// resume continues from an earlier result, which it does not change.
func (l *least[T]) resume(sorted []T, size int) {
	l.list = slices.Clone(sorted)
	l.size = size
	l.full = len(sorted) == size
}

func (l *least[T]) offer(x T) {
	if l.full && l.compare(x, l.list[l.size-1]) >= 0 {
		return
	}
	if l.list = append(l.list, x); len(l.list) >= 2*l.size {
		l.sorted()
	}
}

func (l *least[T]) sorted() []T {
	slices.SortFunc(l.list, l.compare)
	l.full = len(l.list) >= l.size
	l.list = l.list[:min(len(l.list), l.size)]
	return l.list
}
