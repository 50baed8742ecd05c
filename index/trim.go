package index

import (
	"math/bits"
	"slices"
)

// trimPart is how small a part of the references that there is memory for must be in use
// for the rest to be given back, and trimMin how many there are at least.
const (
	trimPart = 4
	trimMin  = 64 * PageRefs
)

// trim gives back the memory that a burst of series has left behind: pages of references
// of which none is in use, blocks of labels, and tables that are far too large. References and
// pairs keep their numbers. The caller holds the lock, and keeps snapshots out.
func (t *Table) trim(thorough bool) {
	room := (len(t.pages) - len(t.vacant)) * PageRefs
	shrunk := room >= trimMin && t.live <= room/trimPart
	if !thorough && !shrunk && !t.lists.wasteful() && !t.pairs.bytes.wasteful() {
		return
	}
	free := make([]int, len(t.pages))
	for _, ref := range t.free {
		free[ref>>pageBits]++
	}
	var none *[PageRefs]entry                      // of series that do not live
	for page := len(free) - 1; page >= 0; page-- { // the lowest is taken again first
		if free[page] == PageRefs {
			if none == nil {
				none = new([PageRefs]entry)
			}
			t.pages[page] = none
			t.vacant = append(t.vacant, page)
		}
	}
	left := slices.DeleteFunc(t.free, func(ref Ref) bool { return free[ref>>pageBits] == PageRefs })
	t.free, t.dead = lowestLast(left), nil
	t.slots = resized(t.slots, t.live, slot.free, placeSlot)
	t.pairs.trim()
	t.repack()
}

// repack empties the blocks that are less than half full. A freed place serves only its own
// length, so a few lasting series among a flood of growing values would keep all blocks.
func (t *Table) repack() {
	if sparse := t.lists.trim(); sparse != nil {
		for ref := range t.top {
			if (ref+1)%scanBatch == 0 {
				t.admitWritersLocked()
			}
			if e := t.entry(ref); e.count > 0 {
				e.labels = t.lists.move(e.labels, int(e.count), sparse)
			}
		}
	}
	if sparse := t.pairs.bytes.trim(); sparse != nil {
		for id := range len(t.pairs.entries) {
			if (id+1)%scanBatch == 0 {
				t.admitWritersLocked()
			}
			e := &t.pairs.entries[id]
			e.at = t.pairs.bytes.move(e.at, int(e.length), sparse)
		}
	}
}

// reopen makes the references of a page free that trim has given back.
func (t *Table) reopen() {
	last := len(t.vacant) - 1
	page := t.vacant[last]
	t.vacant = t.vacant[:last]
	t.pages[page] = new([PageRefs]entry)
	t.free = make([]Ref, 0, PageRefs) // snapshots still read the old list
	for i := PageRefs - 1; i >= 0; i-- {
		t.free = append(t.free, Ref(page<<pageBits|i))
	}
}

func (s slot) free() bool { return s.ref == 0 }

func (id pairID) free() bool { return id == 0 }

// trim gives back the tail of the table that no pair is in, and more.
func (p *pairTable) trim() {
	p.entries, p.free = withoutTail(p.entries, p.free, func(e pairEntry) bool { return e.length == 0 })
	p.lists, p.spare = withoutTail(p.lists, p.spare, func(list []Ref) bool { return list == nil })
	p.slots = resized(p.slots, p.live, pairID.free, func(slots []pairID, s pairID) { p.place(slots, s-1) })
	for _, name := range p.names {
		if cap(name.pairs) > trimPart*len(name.pairs) {
			name.pairs = slices.Clone(name.pairs)
		}
	}
}

// withoutTail returns list up to its last element in use, and the numbers of
// the free ones in it.
func withoutTail[E any, N ~uint32](list []E, free []N, unused func(E) bool) ([]E, []N) {
	n := len(list)
	for n > 0 && unused(list[n-1]) {
		n--
	}
	if list = list[:n]; n < cap(list)/2 {
		list = slices.Clone(list)
	}
	return list, lowestLast(slices.DeleteFunc(free, func(i N) bool { return int(i) >= n }))
}

// lowestLast returns a copy in descending order, so that the lowest number is taken next
// and the ends of tables stay free.
func lowestLast[N ~uint32](free []N) []N {
	if len(free) == 0 {
		return nil
	}
	set := newRefSet(Ref(slices.Max(free)))
	for _, n := range free {
		set.add(Ref(n))
	}
	sorted := make([]N, 0, len(free))
	for at, word := range slices.Backward(set) {
		for word != 0 {
			bit := bits.Len64(word) - 1
			sorted = append(sorted, N(at*64+bit))
			word &^= 1 << bit
		}
	}
	return sorted
}

// resized returns a hash table with so many entries that is not much too large.
func resized[S any](slots []S, live int, free func(S) bool, place func([]S, S)) []S {
	size := len(slots)
	for size > 1024 && live*trimPart < size {
		size /= 2
	}
	if size == len(slots) {
		return slots
	}
	smaller := make([]S, size)
	for _, s := range slots {
		if !free(s) {
			place(smaller, s)
		}
	}
	return smaller
}
