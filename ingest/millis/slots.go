package millis

import "math/bits"

const (
	// slotsTaken is how many milliseconds a set of slots holds.
	slotsTaken = 1 << 17
	slotsMin   = 64
)

// slots maps the milliseconds of series to their points. It does less than a map, which is several times slower:
// it hashes nothing, and can fetch a slot ahead.
type slots struct {
	all     []slot // a power of two, of which at most half are in use
	count   int
	fetched int32 // It keeps the compiler from dropping the read of prefetch.
}

type slot struct {
	key   uint64 // 0 in a free slot
	early int32  // nanoseconds by which the point's exact time lies before the millisecond
}

// slotKey names a millisecond of a series.
func slotKey(series uint64, millis int64) uint64 {
	const odd = 0x9e3779b97f4a7c15 // It spreads a number over all bits.
	hash := series + odd*uint64(millis)
	return odd*(hash^hash>>32) | 1 // Else the times of some intervals would crowd in a few slots.
}

func (s *slots) reset() {
	clear(s.all)
	s.count = 0
}

// prefetch brings the slot of a key into the processor's cache.
func (s *slots) prefetch(key uint64) {
	if s.count > 0 {
		i, _ := bits.Mul64(key, uint64(len(s.all)))
		s.fetched = s.all[i].early
	}
}

func (s *slots) get(key uint64) (early int32, found bool) {
	if s.count == 0 {
		return 0, false
	}
	at := s.find(key)
	return at.early, at.key == key
}

// put adds a key that is new.
func (s *slots) put(key uint64, early int32) {
	if 2*s.count >= len(s.all) {
		old := s.all
		s.all = make([]slot, max(2*len(old), slotsMin))
		for _, one := range old {
			if one.key != 0 {
				*s.find(one.key) = one
			}
		}
	}
	*s.find(key) = slot{key, early}
	s.count++
}

// find returns the slot of a key, or the free one that it would get.
func (s *slots) find(key uint64) *slot {
	size := uint64(len(s.all))
	i, _ := bits.Mul64(key, size)
	for s.all[i].key != key && s.all[i].key != 0 {
		i = (i + 1) & (size - 1)
	}
	return &s.all[i]
}
