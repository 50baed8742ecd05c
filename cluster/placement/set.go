package placement

import (
	"fmt"
	"iter"
	"math/bits"
	"strconv"
	"strings"
)

// Set is a set of slots. The zero value is empty, and == compares two. Its text is a list of
// ranges, such as 0-8191,9000.
type Set [Slots / 64]uint64

// Range returns the slots from first up to, but without, end.
func Range(first, end int) (s Set) {
	for slot := first; slot < end; slot++ {
		s.Add(Slot(slot))
	}
	return s
}

// Add puts a slot into s.
func (s *Set) Add(slot Slot) { s[slot/64] |= 1 << (slot % 64) }

// Has reports whether s has a slot.
func (s *Set) Has(slot Slot) bool { return s[slot/64]&(1<<(slot%64)) != 0 }

// Empty reports whether s has no slot.
func (s Set) Empty() bool { return s == Set{} }

// Len returns the number of slots.
func (s Set) Len() (n int) {
	for _, word := range &s {
		n += bits.OnesCount64(word)
	}
	return n
}

// Union returns the slots of either set.
func (s Set) Union(other Set) Set {
	for i := range s {
		s[i] |= other[i]
	}
	return s
}

// Intersect returns the slots of both sets.
func (s Set) Intersect(other Set) Set {
	for i := range s {
		s[i] &= other[i]
	}
	return s
}

// Without returns the slots that other lacks.
func (s Set) Without(other Set) Set {
	for i := range s {
		s[i] &^= other[i]
	}
	return s
}

// All returns the slots in ascending order.
func (s Set) All() iter.Seq[Slot] {
	return func(yield func(Slot) bool) {
		for i, word := range &s {
			for ; word != 0; word &= word - 1 {
				if !yield(Slot(i*64 + bits.TrailingZeros64(word))) {
					return
				}
			}
		}
	}
}

// next returns the first slot at or after from that is in s, or is not; Slots if there is none.
func (s *Set) next(from int, in bool) int {
	for ; from < Slots; from = (from/64 + 1) * 64 {
		word := s[from/64]
		if !in {
			word = ^word
		}
		if word >>= from % 64; word != 0 {
			return from + bits.TrailingZeros64(word)
		}
	}
	return Slots
}

// String implements fmt.Stringer.
func (s Set) String() string {
	var text []byte
	for first := s.next(0, true); first < Slots; {
		end := s.next(first, false)
		if len(text) > 0 {
			text = append(text, ',')
		}
		text = strconv.AppendInt(text, int64(first), 10)
		if end-first > 1 {
			text = strconv.AppendInt(append(text, '-'), int64(end-1), 10)
		}
		first = s.next(end, true)
	}
	return string(text)
}

// MarshalText implements encoding.TextMarshaler.
func (s Set) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Set) UnmarshalText(text []byte) error {
	*s = Set{}
	if len(text) == 0 {
		return nil
	}
	for part := range strings.SplitSeq(string(text), ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, err := strconv.ParseUint(from, 10, slotBits)
		last, errLast := strconv.ParseUint(to, 10, slotBits)
		if err != nil || errLast != nil || last < first {
			return fmt.Errorf("%w: %q is no range of the slots 0 to %d", ErrCorrupt, part, Slots-1)
		}
		for slot := first; slot <= last; {
			if slot%64 == 0 && slot+63 <= last {
				s[slot/64] = ^uint64(0)
				slot += 64
				continue
			}
			s.Add(Slot(slot))
			slot++
		}
	}
	return nil
}
