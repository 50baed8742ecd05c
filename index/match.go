package index

import (
	"bytes"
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
	any     bool // every pair of the name
	name    *labelName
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
	prepared := Prepare(ms)
	t.mu.RLock()
	defer t.mu.RUnlock()
	s, possible := t.search(tenant, prepared)
	if !possible {
		return dst
	}
	switch {
	case len(s.conditions) == 0:
		dst = slices.Grow(dst, t.tenants[tenant])
	case len(s.conditions) == 1 && s.base == 0:
		dst = slices.Grow(dst, s.conditions[0].total)
	}
	s.each(func(candidates []Ref) {
		for _, ref := range candidates {
			if e := t.entry(ref); e.seenSince(since) && s.has(e) && s.accepts(t.lists.get(e.labels, int(e.count))) {
				dst = append(dst, ref)
			}
		}
	})
	return dst
}

// MatchValues returns one series for each value that the label called name has among
// those that Match returns.
func (t *Table) MatchValues(tenant series.TenantID, ms []*labels.Matcher, since uint32, name string) (refs []Ref) {
	prepared := Prepare(ms)
	t.mu.RLock()
	defer t.mu.RUnlock()
	s, possible := t.search(tenant, prepared)
	owner := t.pairs.names[name]
	if !possible || owner == nil {
		return nil
	}
	found := make([]bool, len(owner.pairs)) // by position
	// Neighbours mostly have the same value, at the same place.
	var last pairID
	place := 0
	s.each(func(candidates []Ref) {
		for _, ref := range candidates {
			e := t.entry(ref)
			if !e.seenSince(since) || !s.has(e) {
				continue
			}
			ids := t.lists.get(e.labels, int(e.count))
			if len(refs) > 0 {
				if place < len(ids) && ids[place] == last {
					continue
				}
				if i := slices.Index(ids, last); i >= 0 {
					place = i
					continue
				}
			}
			id, at := t.pairs.of(owner, ids)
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
	table      *Table
	tenant     series.TenantID
	conditions []condition
	base       int // the condition with the fewest series, -1 if all exclude some
}

// search evaluates matchers; possible is false when no series can satisfy them.
func (t *Table) search(tenant series.TenantID, ms []Matcher) (s search, possible bool) {
	s = search{table: t, tenant: tenant, conditions: make([]condition, 0, len(ms)), base: -1}
	for _, m := range ms {
		c, possible := t.evaluate(m)
		if !possible {
			return s, false
		}
		if c.always(t.live + len(t.dead)) {
			continue
		}
		s.conditions = append(s.conditions, c)
		if !c.exclude && (s.base < 0 || c.total < s.conditions[s.base].total) {
			s.base = len(s.conditions) - 1
		}
	}
	return s, true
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
	if s.base >= 0 {
		var one [1]Ref
		var passed []Ref
		filter := s.prefilter()
		for _, id := range s.conditions[s.base].ids {
			candidates := s.table.pairs.postings(id, &one)
			if filter != nil {
				passed = slices.DeleteFunc(append(passed[:0], candidates...), func(ref Ref) bool { return !filter.has(ref) })
				candidates = passed
			}
			do(candidates)
		}
		return
	}
	var some [256]Ref
	for first := Ref(1); first < s.table.top; first += Ref(len(some)) {
		n := min(len(some), int(s.table.top-first))
		for i := range n {
			some[i] = first + Ref(i)
		}
		do(some[:n])
	}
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
func (t *Table) evaluate(m Matcher) (c condition, possible bool) {
	c.exclude = m.Empty // then: no pair of the name that the matcher rejects
	c.name = t.pairs.names[m.Name]
	if c.name == nil {
		return c, m.Empty
	}
	literals, finite := m.Literals()
	switch {
	case m.Any && !m.Empty:
		c.ids = c.name.pairs
	case finite && m.Negated() == c.exclude:
		// The literals are exactly the pairs wanted, or exactly those excluded.
		var segment []byte
		for _, value := range literals {
			if value == "" {
				continue
			}
			segment = series.AppendLabels(segment[:0], labels.FromStrings(m.Name, value))
			if id, ok := t.pairs.find(segment); ok {
				c.ids = append(c.ids, id)
			}
		}
		slices.Sort(c.ids) // a value may be named twice, as in a|b|a
		c.ids = slices.Compact(c.ids)
	default:
		prefix := ""
		if m.Type == labels.MatchRegexp {
			prefix = m.Prefix()
		}
		for _, id := range c.name.pairs {
			value := t.pairs.value(id)
			accepted := bytes.HasPrefix(value, []byte(prefix)) && m.Matches(textOf(value))
			if accepted != c.exclude {
				c.ids = append(c.ids, id)
			}
		}
	}
	for _, id := range c.ids {
		c.total += t.pairs.postingsLen(id)
	}
	if len(c.ids) >= conditionSetMin {
		c.set = make([]uint64, len(t.pairs.entries)/64+1)
		for _, id := range c.ids {
			c.set[id/64] |= 1 << (id % 64)
		}
	}
	return c, c.exclude || len(c.ids) > 0
}

// textOf lends b to a matcher, which does not keep it.
func textOf(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// LabelNames adds to names the label names of the live series of tenant that were seen
// in the epoch since or later.
func (t *Table) LabelNames(tenant series.TenantID, since uint32, names map[string]struct{}) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for name, owner := range t.pairs.names {
		if _, ok := names[name]; !ok && slices.ContainsFunc(owner.pairs, func(id pairID) bool { return t.used(tenant, id, since) }) {
			names[strings.Clone(name)] = struct{}{}
		}
	}
}

// LabelValues adds to values the values of the label called name among the
// live series of tenant that were seen in the epoch since or later.
func (t *Table) LabelValues(tenant series.TenantID, name string, since uint32, values map[string]struct{}) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	owner := t.pairs.names[name]
	if owner == nil {
		return
	}
	for _, id := range owner.pairs {
		if value := t.pairs.value(id); t.used(tenant, id, since) {
			values[string(value)] = struct{}{}
		}
	}
}

// ValuesOf adds to values the values of the label called name that refs have.
func (t *Table) ValuesOf(name string, refs []Ref, values map[string]struct{}) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	owner := t.pairs.names[name]
	if owner == nil {
		return
	}
	seen := make([]bool, len(owner.pairs)) // by position
	for _, ref := range refs {
		e := t.entry(ref)
		if id, at := t.pairs.of(owner, t.lists.get(e.labels, int(e.count))); at >= 0 && !seen[at] {
			seen[at] = true
			values[string(t.pairs.value(id))] = struct{}{}
		}
	}
}

// used reports whether a live series of tenant that was seen since then has the pair.
func (t *Table) used(tenant series.TenantID, id pairID, since uint32) bool {
	var one [1]Ref
	return slices.ContainsFunc(t.pairs.postings(id, &one), func(ref Ref) bool {
		e := t.entry(ref)
		return e.live && e.tenant == tenant && e.seenSince(since)
	})
}
