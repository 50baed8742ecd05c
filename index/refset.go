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
