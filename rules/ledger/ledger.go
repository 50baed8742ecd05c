package ledger

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
)

const (
	// A merged span is at most 1/ageShare of its age, and 1/pieces of the time until retention reaches it.
	ageShare = 4
	// pieces is the number of spans into which a span splits.
	pieces = 16
	// unknown is the count of a span that was never read, or has expired.
	unknown = -1
)

// ErrCorrupt means that bytes are no ledger.
var ErrCorrupt = errors.New("the ledger is damaged")

// Ledger describes the samples of one selector. The zero value works.
type Ledger struct {
	spans []span
	// audit recounts old spans, which do not merge meanwhile. The next audit ends at cursor or before.
	audit  *Count
	cursor int64
	// interval and expiries are those of the last Age.
	interval int64
	expiries []int64
}

type span struct {
	from, to int64
	count    int64
	sum      uint64
	// passed counts the retentions that the span has outlived. reached adds up how far each retention has come into the span.
	passed  int
	reached int64
	// dirty asks for a recount, and splits for a recount in pieces.
	dirty, splits bool
	// expiring says that retention may have removed samples since the last count.
	expiring bool
}

// End returns the last time of the ledger.
func (l *Ledger) End() int64 {
	if len(l.spans) == 0 {
		return math.MinInt64
	}
	return l.spans[len(l.spans)-1].to
}

// Touch notes that samples from a time on may have changed.
func (l *Ledger) Touch(earliest int64) {
	for i := len(l.spans) - 1; i >= 0 && l.spans[i].to >= earliest; i-- {
		l.spans[i].dirty = true
	}
}

// Extend adds the time up to end, whose first count is believed. An empty ledger begins at start.
func (l *Ledger) Extend(start, end int64) {
	if len(l.spans) == 0 {
		l.spans = []span{{from: start, to: end, count: unknown, dirty: true}}
	}
	for _, to := range []int64{start, end} {
		if l.End() < to {
			l.spans = append(l.spans, span{from: l.End(), to: to, count: unknown, dirty: true})
		}
	}
}

// Rewind forgets the spans that begin at a time or later.
func (l *Ledger) Rewind(start int64) {
	l.Abandon(l.audit)
	l.spans = slices.DeleteFunc(l.spans, func(s span) bool { return s.from >= start })
}

// Age merges old spans, and asks for the recounts that retention needs. Each series is kept from one of the expiries on.
// Each round calls Age before it counts.
func (l *Ledger) Age(interval int64, expiries []int64) {
	l.interval = interval
	l.expiries = expiries
	end, kept := l.End(), l.spans[:0]
	for _, s := range l.spans {
		next := s.expire(interval, expiries)
		width := s.to - s.from
		s.splits = width > interval && s.from-next < 2*interval+2*width/pieces
		s.dirty = s.dirty || s.splits && !l.audit.covers(s)
		gone := s.passed > 0 && s.passed == len(expiries)
		if gone {
			s = span{from: s.from, to: s.to, count: unknown, reached: s.reached, passed: s.passed}
		}
		if len(kept) > 0 {
			last := &kept[len(kept)-1]
			narrow := s.to-last.from <= min((end-s.to)/ageShare, (last.from-next)/pieces)
			if (narrow || gone) && !l.audit.covers(s) && !l.audit.covers(*last) && last.absorb(s) {
				last.expire(interval, expiries)
				continue
			}
		}
		kept = append(kept, s)
	}
	l.spans = kept
}

// expire follows the retentions, and returns the latest expiry that has yet to pass the span.
// The margin covers the time until the span is read, and the clocks of other shards.
func (s *span) expire(margin int64, expiries []int64) (next int64) {
	next = math.MinInt64 / 2
	var reached int64
	var passed int
	for _, expiry := range expiries {
		reached += min(max(expiry, s.from-margin), s.to) - (s.from - margin)
		if s.to+margin <= expiry {
			passed++
		} else {
			next = max(next, expiry)
		}
	}
	if reached < s.reached { // A longer retention may bring counted samples back.
		s.count = unknown
	}
	s.dirty = s.dirty || passed != s.passed || reached < s.reached
	s.expiring = s.expiring || passed != s.passed || next > s.from-margin
	s.reached = reached
	s.passed = passed
	return next
}

// absorb adds the following span to s, if the two are of one kind.
func (s *span) absorb(next span) bool {
	if s.passed != next.passed || (s.count == unknown) != (next.count == unknown) {
		return false
	}
	s.to = next.to
	s.count = max(s.count+next.count, unknown)
	s.sum += next.sum
	s.dirty = s.dirty || next.dirty
	s.expiring = s.expiring || next.expiring
	return true
}

// Encode returns five varints for each span:
//
//	from - the last span's to | to - from | count | sum | reached
func (l *Ledger) Encode() (b []byte) {
	var last int64
	for _, s := range l.spans {
		for _, n := range []int64{s.from - last, s.to - s.from, s.count, int64(s.sum), s.reached} {
			b = binary.AppendVarint(b, n)
		}
		last = s.to
	}
	return b
}

// Decode returns a ledger whose spans all wait for a recount.
func Decode(b []byte) (Ledger, error) {
	var l Ledger
	for last := int64(0); len(b) > 0; last = l.End() {
		var fields [5]int64
		for i := range fields {
			n, size := binary.Varint(b)
			if size <= 0 {
				return Ledger{}, ErrCorrupt
			}
			fields[i] = n
			b = b[size:]
		}
		s := span{from: last + fields[0], to: last + fields[0] + fields[1], count: fields[2], sum: uint64(fields[3]), dirty: true}
		s.reached = fields[4]
		if s.to <= s.from || s.count < unknown || len(l.spans) > 0 && s.from != last {
			return Ledger{}, ErrCorrupt
		}
		l.spans = append(l.spans, s)
	}
	return l, nil
}
