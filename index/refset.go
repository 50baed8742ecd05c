package index

import (
	"math"
	"math/bits"
)

// refSet has a bit for each reference.
type refSet []uint64

// newRefSet returns an empty set with room for the references up to top.
func newRefSet(top Ref) refSet { return make(refSet, top/64+1) }

func (s refSet) has(ref Ref) bool { return int(ref/64) < len(s) && s[ref/64]>>(ref%64)&1 != 0 }

func (s refSet) add(ref Ref) { s[ref/64] |= 1 << (ref % 64) }

func (s refSet) remove(ref Ref) { s[ref/64] &^= 1 << (ref % 64) }

// addAll works on both halves of refs at once: neighbours share a word, so each waits for the one before.
func (s refSet) addAll(refs []Ref) {
	half := len(refs) / 2
	for i, ref := range refs[half:] {
		s.add(ref)
		s.add(refs[i])
	}
}

// lastIn returns the first of the positions at, at-stride and so on whose reference is in the set, or a
// negative one. The set must have room for all of refs. Inlined, the loop would lack registers.
//
//go:noinline
func (s refSet) lastIn(refs []Ref, at, stride int) int {
	for uint(at) < uint(len(refs)) && s[refs[at]/64]&(1<<(refs[at]%64)) == 0 {
		at -= stride
	}
	return at
}

// pages returns how many pages of references the set spans.
func (s refSet) pages() int { return (len(s)*64 + PageRefs - 1) / PageRefs }

// page returns the set's references in a page, ascending, in the memory of room.
func (s refSet) page(page int, room *[PageRefs]Ref) []Ref {
	const words = PageRefs / 64
	n := 0
	for at := page * words; at < min((page+1)*words, len(s)); at++ {
		if s[at] == math.MaxUint64 {
			run := (*[64]Ref)(room[n:])
			for i := range run {
				run[i] = Ref(at*64 + i)
			}
			n += 64
			continue
		}
		for word := s[at]; word != 0; word &= word - 1 {
			room[n] = Ref(at*64 + bits.TrailingZeros64(word))
			n++
		}
	}
	return room[:n]
}
