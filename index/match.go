package index

import (
	"math/bits"
	"slices"
	"strings"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// Matcher is a label matcher made ready for evaluation against values.
type Matcher struct {
	*labels.Matcher
	// Empty says that the matcher accepts a series without the label.
	Empty bool
	// Any says that it accepts every non-empty value.
	Any bool
	// Ended is not nil among many matchers. It fails once their request has ended.
	Ended func() error
}

// Prepare classifies matchers. Those that accept everything are left out.
func Prepare(ms []*labels.Matcher) []Matcher {
	out := make([]Matcher, 0, len(ms))
	for _, m := range ms {
		p := Matcher{Matcher: m, Empty: m.Matches("")}
		switch m.Type {
		case labels.MatchNotEqual:
			p.Any = m.Value == ""
		case labels.MatchRegexp:
			p.Any = m.Value == ".*" || m.Value == ".+"
			if m.Value == ".*" {
				continue
			}
		}
		out = append(out, p)
	}
	return out
}

// Literals returns the values that the matcher accepts or, for a negated one,
// excludes, when these are a known finite set.
func (m Matcher) Literals() ([]string, bool) {
	switch m.Type {
	case labels.MatchEqual, labels.MatchNotEqual:
		return []string{m.Value}, true
	default:
		set := m.SetMatches()
		return set, len(set) > 0
	}
}

// Negated reports whether the matcher is != or !~.
func (m Matcher) Negated() bool {
	return m.Type == labels.MatchNotEqual || m.Type == labels.MatchNotRegexp
}

// condition is a matcher evaluated against the pairs of a table: a series must
// have one of the pairs, or none of them if exclude is set.
type condition struct {
	exclude bool
	ids     []pairID
	set     []uint64 // of ids, a bit each, when there are many
	total   int      // postings of ids together
}

const conditionSetMin = 8

// Match appends to dst the live series of tenant that satisfy all matchers and were
// seen in the epoch since or later, in no order. As long as that epoch is in memory,
// their references stay theirs; one seen earlier may belong to another series, of
// another tenant, by the time that it is looked up.
func (t *Table) Match(tenant series.TenantID, ms []*labels.Matcher, since uint32, dst []Ref) []Ref {
	return t.MatchPrepared(tenant, Prepare(ms), since, dst)
}

// MatchPrepared is Match for prepared matchers. It appends nothing once they have ended.
func (t *Table) MatchPrepared(tenant series.TenantID, ms []Matcher, since uint32, dst []Ref) []Ref {
	snapshot := t.snapshot()
	defer snapshot.close()
	s, possible := snapshot.search(tenant, ms)
	if !possible {
		return dst
	}
	return s.match(since, dst)
}

func (s *search) match(since uint32, dst []Ref) []Ref {
	switch {
	case len(s.conditions) == 0:
		dst = slices.Grow(dst, s.seriesOf(s.tenant))
	case len(s.conditions) == 1 && s.base == 0:
		dst = slices.Grow(dst, s.conditions[0].total)
	}
	all := s.acceptsAll()
	s.each(func(candidates []Ref) {
		for _, ref := range candidates {
			e := s.entry(ref)
			if e.seenSince(since) && s.has(e) && (all || s.accepts(s.labels(e))) {
				dst = append(dst, ref)
			}
		}
	})
	return dst
}

// matchValues returns one series for each of the pairs of a name that occur among those that
// match returns.
func (s *search) matchValues(since uint32, pairs []pairID) (refs []Ref) {
	found := make([]bool, len(pairs)) // by position
	// Neighbours mostly have the same value, at the same place.
	var last pairID
	place := 0
	s.each(func(candidates []Ref) {
		for _, ref := range candidates {
			e := s.entry(ref)
			if !e.seenSince(since) || !s.has(e) {
				continue
			}
			ids := s.labels(e)
			if len(refs) > 0 {
				if place < len(ids) && ids[place] == last {
					continue
				}
				if i := slices.Index(ids, last); i >= 0 {
					place = i
					continue
				}
			}
			id, at := s.among(pairs, ids)
			if at < 0 || !found[at] && !s.accepts(ids) {
				continue
			}
			if last = id; !found[at] {
				found[at], refs = true, append(refs, ref)
			}
		}
	})
	return refs
}

// search looks for the series of a tenant that satisfy conditions.
type search struct {
	*snapshot
	tenant     series.TenantID
	conditions []condition
	base       int   // the condition with the fewest series, -1 if all exclude some
	selected   []Ref // scratch of witness
}

// search evaluates matchers; possible is false when no series can satisfy them.
func (s *snapshot) search(tenant series.TenantID, ms []Matcher) (found search, possible bool) {
	found = search{snapshot: s, tenant: tenant, conditions: make([]condition, 0, len(ms)), base: -1}
	many := len(ms) > matchersFew
	if many {
		ms = slices.SortedStableFunc(slices.Values(ms), func(a, b Matcher) int { return strings.Compare(a.Name, b.Name) })
	}
	for len(ms) > 0 {
		n := 1
		for many && n < len(ms) && ms[n].Name == ms[0].Name {
			n++
		}
		c, possible := s.evaluateAll(ms[:n])
		ms = ms[n:]
		if !possible {
			return found, false
		}
		if c.always(s.start.series) {
			continue
		}
		found.conditions = append(found.conditions, c)
		if !c.exclude && (found.base < 0 || c.total < found.conditions[found.base].total) {
			found.base = len(found.conditions) - 1
		}
	}
	return found, true
}

// always reports whether all of the series that have postings satisfy c: none has two
// pairs of a name.
func (c *condition) always(series int) bool {
	if c.exclude {
		return c.total == 0
	}
	return c.total == series
}

// each calls do with the series that satisfy the base. It may leave out some that fail
// another condition.
func (s *search) each(do func(candidates []Ref)) {
	if s.base < 0 {
		all, room := s.assigned(), new([PageRefs]Ref)
		for page := range all.pages() {
			do(all.page(page, room))
		}
		return
	}
	var passed []Ref
	filter := s.prefilter()
	s.eachPostings(s.conditions[s.base].ids, func(_ pairID, candidates []Ref) bool {
		if filter != nil {
			passed = slices.DeleteFunc(append(passed[:0], candidates...), func(ref Ref) bool { return !filter.has(ref) })
			candidates = passed
		}
		do(candidates)
		return true
	})
}

// selects reports whether match returns a series, which need not satisfy the base.
func (s *search) selects(ref Ref, since uint32) bool {
	e := s.entry(ref)
	return e.seenSince(since) && s.has(e) && s.accepts(s.labels(e)) && (s.base < 0 || s.conditions[s.base].satisfied(s.labels(e)))
}

// has reports whether e is a live series of the tenant.
func (s *search) has(e *entry) bool { return e.live && e.tenant == s.tenant }

// accepts reports whether a series with the pairs ids, which satisfies the base, does so
// with the other conditions.
func (s *search) accepts(ids []pairID) bool {
	for i := range s.conditions {
		if i != s.base && !s.conditions[i].satisfied(ids) {
			return false
		}
	}
	return true
}

// acceptsAll reports whether there is no other condition than the base.
func (s *search) acceptsAll() bool {
	return len(s.conditions) == 0 || len(s.conditions) == 1 && s.base == 0
}

func (c *condition) satisfied(ids []pairID) bool {
	for _, id := range ids {
		if c.has(id) {
			return !c.exclude
		}
	}
	return c.exclude
}

func (c *condition) has(id pairID) bool {
	if c.set != nil {
		return c.set[id/64]>>(id%64)&1 != 0
	}
	return slices.Contains(c.ids, id)
}

// evaluate finds the pairs that a matcher speaks of. possible is false when no
// series can satisfy it.
func (s *snapshot) evaluate(m Matcher) (c condition, possible bool) {
	c.exclude = m.Empty // then: no pair of the name that the matcher rejects
	literals, finite := m.Literals()
	switch {
	case m.Any && !m.Empty:
		c.ids = s.pairsOf(m.Name)
	case finite && m.Negated() == c.exclude:
		// The literals are exactly the pairs wanted, or exactly those excluded.
		c.ids = s.findPairs(m.Name, literals)
	case m.Type == labels.MatchEqual: // the label must be absent
		c.ids = s.pairsOf(m.Name)
	default:
		c.ids = s.testPairs(m)
	}
	return s.complete(c)
}

// complete fills in what follows from the ids of a condition.
func (s *snapshot) complete(c condition) (_ condition, possible bool) {
	c.total = s.countPostings(c.ids)
	if len(c.ids) >= conditionSetMin {
		c.set = make([]uint64, len(s.pairs)/64+1)
		for _, id := range c.ids {
			c.set[id/64] |= 1 << (id % 64)
		}
	}
	return c, c.exclude || len(c.ids) > 0
}

// findPairs returns the pairs of a name that have one of the values.
func (s *snapshot) findPairs(name string, values []string) (ids []pairID) {
	var segment []byte
	for _, value := range values {
		if value == "" {
			continue
		}
		segment = series.AppendLabels(segment[:0], labels.FromStrings(name, value))
		s.lock()
		id, ok := s.table.pairs.find(segment)
		s.unlock()
		if ok {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids) // a value may be named twice, as in a|b|a
	return slices.Compact(ids)
}

// accepted has a bit for each of the first pairs of a name, which were tested against a matcher.
type accepted struct {
	bits   []uint64
	tested int
}

// acceptedMin is from how many values on the result of a matcher is kept.
const acceptedMin = 256

// testPairs returns the pairs of a name that a matcher treats otherwise than the empty value.
// It tests only those that came since the same matcher was last asked for.
func (s *snapshot) testPairs(m Matcher) (ids []pairID) {
	key := memoKey{kind: memoAccepted, number: uint32(m.Type), name: m.Name, text: m.Value}
	a, _ := s.table.reads.memo.Get(key).(*accepted)
	pairs := s.pairsOf(m.Name) // fetched afterwards, so that it has all that were tested
	if a == nil || a.tested < len(pairs) {
		grown := &accepted{bits: make([]uint64, len(pairs)/64+1), tested: len(pairs)}
		from := 0
		if a != nil {
			copy(grown.bits, a.bits)
			from = a.tested
		}
		tester, value := m.Tester(), s.valueOf(m.Name)
		for at := from; at < len(pairs); at++ {
			if tester.Matches(value(pairs[at])) != m.Empty {
				grown.bits[at/64] |= 1 << (at % 64)
			}
		}
		if a = grown; len(pairs) >= acceptedMin {
			s.table.reads.memo.put(key, a, 8*len(a.bits))
		}
	}
	for i, word := range a.bits {
		for ; word != 0; word &= word - 1 {
			ids = append(ids, pairs[i*64+bits.TrailingZeros64(word)])
		}
	}
	return ids
}

// textOf lends b to a matcher, which does not keep it.
func textOf(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
