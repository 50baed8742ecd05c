package block

import "math/bits"

// vanished is the series of which a copy keeps nothing. It takes a bit and a half for each series
// of the generation.
type vanished struct {
	set    ordinalSet
	before []uint32 // how many lie before each word of set, and then how many there are
}

// finish follows the last change of the set.
func (v *vanished) finish() {
	v.before = make([]uint32, len(v.set)+1)
	for i, word := range v.set {
		v.before[i+1] = v.before[i] + uint32(bits.OnesCount64(word))
	}
}

// has takes any ordinal, as below does: a damaged row may name one that the generation lacks.
func (v *vanished) has(ordinal uint32) bool {
	return int(ordinal/64) < len(v.set) && v.set[ordinal/64]>>(ordinal%64)&1 != 0
}

// below returns how many of the series lie below an ordinal.
func (v *vanished) below(ordinal uint32) uint32 {
	word := int(ordinal / 64)
	if word >= len(v.set) {
		return v.before[len(v.set)]
	}
	return v.before[word] + uint32(bits.OnesCount64(v.set[word]&(1<<(ordinal%64)-1)))
}

// copiedNumbers has the numbers that timestamp columns or shapes have in a copy. If it has no room
// for all, they displace each other. The writer then gets some again, and may store them twice.
type copiedNumbers []copiedNumber

type copiedNumber struct {
	old  uint32
	next uint32 // the new number plus 1; 0: the place is free
}

// newCopiedNumbers returns the table for a sealed generation. It takes at most bytes, unless that is 0.
func newCopiedNumbers(from *Reader, bytes int) copiedNumbers {
	n := int(from.generation.Flushes[0].Sealed.Columns)
	if bytes > 0 {
		n = min(n, bytes/8)
	}
	return make(copiedNumbers, max(n, 1))
}

func (c copiedNumbers) get(old uint32) (number uint32, known bool) {
	place := c[old%uint32(len(c))]
	return place.next - 1, place.next > 0 && place.old == old
}

func (c copiedNumbers) set(old, number uint32) { c[old%uint32(len(c))] = copiedNumber{old, number + 1} }
