package read

import (
	"math/bits"
	"unsafe"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
)

// ownerTable finds the first place of a series by its fingerprint, by linear probing.
type ownerTable struct {
	slots   []ownerSlot
	used    int
	touched uint32 // keeps the compiler from dropping loads that only fill the caches
}

// ownerSlot has 96 bits of a fingerprint. Two of a billion series share them with a chance below 10^-11.
type ownerSlot struct {
	high  uint64
	low   uint32
	place uint32 // 0 if the slot is free
}

const ownerBytes = int64(unsafe.Sizeof(ownerSlot{}))

// reserve makes room for more series. It returns errLarge if memory would hold more than room.
func (t *ownerTable) reserve(more int, memory *series.Lease, room int64) error {
	if (t.used+more)*5 < len(t.slots)*4 {
		return nil
	}
	old, size := t.slots, int64(t.used+more)*8/5+1
	if memory.Held()+size*ownerBytes > room {
		return errLarge
	}
	if err := memory.Borrow(size * ownerBytes); err != nil {
		return err
	}
	t.slots = make([]ownerSlot, size)
	clear(t.slots) // A fresh page that is read before it is written faults twice.
	for _, s := range old {
		if s.place != 0 {
			*t.find(s.high, s.low) = s
		}
	}
	memory.Return(int64(len(old)) * ownerBytes)
	return nil
}

// touch loads the slots of several series, so that their cache misses overlap.
func (t *ownerTable) touch(prints []index.Fingerprint) {
	for _, f := range prints {
		t.touched += t.slots[t.home(f.High)].place
	}
}

// claim returns the owner of a series. Without one it returns 0, and a place other than 0 becomes the owner.
func (t *ownerTable) claim(f index.Fingerprint, place uint32) (owner uint32) {
	low := uint32(f.Low >> 32)
	slot := t.find(f.High, low)
	if slot.place != 0 || place == 0 {
		return slot.place
	}
	*slot = ownerSlot{f.High, low, place}
	t.used++
	return 0
}

// find returns the slot of a series, or the free slot where it belongs.
func (t *ownerTable) find(high uint64, low uint32) *ownerSlot {
	for i := t.home(high); ; i++ {
		if i == len(t.slots) {
			i = 0
		}
		if s := &t.slots[i]; s.place == 0 || s.high == high && s.low == low {
			return s
		}
	}
}

func (t *ownerTable) home(high uint64) int {
	i, _ := bits.Mul64(high, uint64(len(t.slots)))
	return int(i)
}
