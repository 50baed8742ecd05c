package ledger

import (
	"slices"
	"sort"
)

const (
	// One read of an audit covers stepRounds intervals, or more time if that has about stepSamples samples.
	stepRounds  = 60
	stepSamples = 1 << 20
	// stepMax bounds that time, since an import may have filled it.
	stepMax = 24 * 60 * 60 * 1000
)

// Count is a recount of neighbouring spans. The caller adds all their samples, and then calls Accept or Abandon.
type Count struct {
	parts      []span
	last       int // the part of the last sample
	read, step int64
	expiries   []int64 // at its beginning
}

// Recount begins a count of the spans that lie within a range.
func (l *Ledger) Recount(from, to int64) *Count {
	if slices.ContainsFunc(l.spans, func(s span) bool { return from <= s.from && s.to <= to && l.audit.covers(s) }) {
		l.Abandon(l.audit)
	}
	c := &Count{read: from, expiries: l.expiries}
	for i := range l.spans {
		s := &l.spans[i]
		if s.from < from || s.to > to {
			continue
		}
		s.dirty = false
		width := s.to - s.from
		if s.splits {
			width = ((width-1)/(pieces*l.interval) + 1) * l.interval
		}
		for at := s.from; at < s.to; at += width {
			c.parts = append(c.parts, span{from: at, to: min(at+width, s.to)})
		}
	}
	return c
}

// Audit returns the count of old spans that is under way, or begins the next one. It returns nil if no span needs one.
// Audits go from new spans to old spans and then begin again, so steady changes keep no span waiting.
func (l *Ledger) Audit() *Count {
	if l.audit != nil {
		return l.audit
	}
	last := -1
	for i, s := range l.spans {
		if s.dirty && (last < 0 || s.to <= l.cursor || l.spans[last].to > l.cursor) {
			last = i
		}
	}
	if last < 0 {
		return nil
	}
	s, step := l.spans[last], stepRounds*l.interval
	if s.count != unknown {
		step = max(step, min((s.to-s.from)/(s.count/stepSamples+1), stepMax))
	}
	l.cursor = s.from
	for i := last - 1; i >= 0 && l.spans[i].dirty && s.to-l.spans[i].from <= step; i-- {
		l.cursor = l.spans[i].from
	}
	l.audit = l.Recount(l.cursor, s.to)
	l.audit.step = step
	return l.audit
}

// Next returns the range that an audit reads next, and whether it is the last range.
func (c *Count) Next() (from, to int64, last bool) {
	from, end := c.read, c.parts[len(c.parts)-1].to
	c.read = min(from+c.step, end)
	return from, c.read, c.read == end
}

// Add counts a sample, unless it lies outside of the spans. The order of samples does not matter.
func (c *Count) Add(series uint64, at int64, value uint64) {
	if !c.covers(span{from: at - 1, to: at}) {
		return
	}
	if p := &c.parts[c.last]; at <= p.from || at > p.to {
		c.last = sort.Search(len(c.parts), func(i int) bool { return at <= c.parts[i].to })
	}
	c.parts[c.last].count++
	c.parts[c.last].sum += mix(mix(series+uint64(at)) ^ value)
}

// mix is the finalizer of SplitMix64.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func (c *Count) covers(s span) bool {
	return c != nil && len(c.parts) > 0 && c.parts[0].from <= s.from && s.to <= c.parts[len(c.parts)-1].to
}

func (c *Count) partsOf(s span) []span {
	first := slices.IndexFunc(c.parts, func(p span) bool { return p.from == s.from })
	last := slices.IndexFunc(c.parts, func(p span) bool { return p.to == s.to })
	return c.parts[first : last+1]
}

// Late returns the start of the first span in which a count has found more samples, or other values.
func (l *Ledger) Late(c *Count) (from int64, found bool) {
	return l.find(c, func(was, now span) bool { return now.count >= was.count && now.sum != was.sum })
}

// Deleted returns the start of the first span that has lost samples, although no retention was passing it.
// The rounds have read those samples. But the count cannot show that no others have arrived meanwhile.
func (l *Ledger) Deleted(c *Count) (from int64, found bool) {
	return l.find(c, func(was, now span) bool { return now.count < was.count && !was.expiring })
}

func (l *Ledger) find(c *Count, differs func(was, now span) bool) (from int64, found bool) {
	for _, s := range l.spans {
		if !c.covers(s) || s.count == unknown {
			continue
		}
		var now span
		for _, part := range c.partsOf(s) {
			now.absorb(part)
		}
		if differs(s, now) {
			return s.from, true
		}
	}
	return 0, false
}

// Accept puts a count into the ledger. A span that was touched meanwhile needs another count.
func (l *Ledger) Accept(c *Count) {
	spans := make([]span, 0, len(l.spans)+1)
	for _, s := range l.spans {
		if !c.covers(s) {
			spans = append(spans, s)
			continue
		}
		for _, part := range c.partsOf(s) {
			part.expire(l.interval, c.expiries)
			part.dirty = s.dirty
			part.expiring = s.expiring && s.dirty
			spans = append(spans, part)
		}
	}
	l.spans = spans
	if c == l.audit {
		l.audit = nil
	}
}

// Abandon leaves the spans of a count to a later count.
func (l *Ledger) Abandon(c *Count) {
	for i, s := range l.spans {
		l.spans[i].dirty = s.dirty || c.covers(s)
	}
	if c == l.audit {
		l.audit = nil
	}
}
