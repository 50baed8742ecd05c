package ingest

import "math/bits"

const (
	// pointsMax is how many points a pointSet holds. It then starts anew.
	pointsMax = 1 << 16
	slotsMin  = 64
	slotBytes = 16
)

// pointSet maps the hashes of points to marks. Each imported sample enters it, so it does less than a map:
// it searches once, hashes nothing, and is emptied without being touched.
type pointSet struct {
	slots   []pointSlot // At most half are in use.
	count   int
	round   uint32 // The slots of other rounds are free.
	fetched uint32 // It keeps the compiler from dropping the read of prefetch.
}

type pointSlot struct {
	hash        uint64
	mark, round uint32
}

// reset empties the set.
func (s *pointSet) reset() {
	s.count = 0
	s.round++
	if s.round == 0 {
		clear(s.slots)
		s.round = 1
	}
}

// prefetch brings the slot of a hash into the processor's cache.
func (s *pointSet) prefetch(hash uint64) {
	if len(s.slots) > 0 {
		i, _ := bits.Mul64(hash, uint64(len(s.slots)))
		s.fetched = s.slots[i].round
	}
}

// insert adds a point, or returns the mark that it has already.
func (s *pointSet) insert(hash uint64, mark uint32) (first uint32, found bool) {
	if 2*s.count >= len(s.slots) {
		s.makeRoom()
	}
	size := uint64(len(s.slots)) // a power of two
	for i, _ := bits.Mul64(hash, size); ; i = (i + 1) & (size - 1) {
		switch slot := &s.slots[i]; {
		case slot.round != s.round:
			*slot = pointSlot{hash, mark, s.round}
			s.count++
			return mark, false
		case slot.hash == hash:
			return slot.mark, true
		}
	}
}

func (s *pointSet) makeRoom() {
	if s.count >= pointsMax {
		s.reset()
		return
	}
	old := s.slots
	s.round = max(s.round, 1) // New slots must be free.
	s.slots = make([]pointSlot, max(2*len(old), slotsMin))
	s.count = 0
	for _, slot := range old {
		if slot.round == s.round {
			s.insert(slot.hash, slot.mark)
		}
	}
}
