package exec

import (
	"bytes"
	"hash/maphash"
	"math/bits"
)

// keyTable numbers byte strings in the order of their first sight. Unlike a map it has no pointers for the
// collector to follow, and it needs no search for a key that repeats the last one. Its zero value is ready.
type keyTable struct {
	slots []keySlot // a power of two of them, at most half in use
	keys  []byte    // one after the other
	ends  []int     // of each key in keys
	last  int       // the number that was returned last
	seed  maphash.Seed
}

type keySlot struct {
	hash   uint32
	number int32 // from 1; 0 in a free slot
}

// expect makes room for n keys, if there is none yet.
func (t *keyTable) expect(n int) {
	const expectedMax = 1 << 16 // Many series may have few keys.
	if t.slots == nil {
		n = min(n, expectedMax)
		t.slots, t.seed = make([]keySlot, 1<<bits.Len(uint(2*n+1))), maphash.MakeSeed()
		t.ends = make([]int, 0, n)
	}
}

// find returns the number of a key, -1 if it has none.
func (t *keyTable) find(key []byte) int {
	if len(t.ends) == 0 {
		return -1
	}
	if t.has(t.last, key) {
		return t.last
	}
	slot, _ := t.search(key)
	if slot.number > 0 {
		t.last = int(slot.number) - 1
	}
	return int(slot.number) - 1
}

// add returns the number of a key, which is the next one if the key is new.
func (t *keyTable) add(key []byte) int {
	if len(t.ends) > 0 && t.has(t.last, key) {
		return t.last
	}
	t.expect(1)
	if 2*len(t.ends) >= len(t.slots) {
		t.grow()
	}
	slot, hash := t.search(key)
	if slot.number == 0 {
		if cap(t.keys)-len(t.keys) < len(key) { // append would grow a long slice by only a quarter.
			t.keys = append(make([]byte, 0, 2*(len(t.keys)+len(key))), t.keys...)
		}
		t.keys = append(t.keys, key...)
		t.ends = append(t.ends, len(t.keys))
		*slot = keySlot{hash, int32(len(t.ends))}
	}
	t.last = int(slot.number) - 1
	return t.last
}

// search returns the slot of a key, or the free one in which it belongs.
func (t *keyTable) search(key []byte) (slot *keySlot, hash uint32) {
	hash = uint32(maphash.Bytes(t.seed, key))
	for at := hash; ; at++ {
		slot = &t.slots[at&uint32(len(t.slots)-1)]
		if slot.number == 0 || slot.hash == hash && t.has(int(slot.number)-1, key) {
			return slot, hash
		}
	}
}

// has reports whether a number is that of key.
func (t *keyTable) has(number int, key []byte) bool {
	from := 0
	if number > 0 {
		from = t.ends[number-1]
	}
	return bytes.Equal(t.keys[from:t.ends[number]], key)
}

// grow doubles the slots.
func (t *keyTable) grow() {
	old := t.slots
	t.slots = make([]keySlot, 2*len(old))
	mask := uint32(len(t.slots) - 1)
	for _, slot := range old {
		if slot.number == 0 {
			continue
		}
		at := slot.hash & mask
		for t.slots[at].number != 0 {
			at = (at + 1) & mask
		}
		t.slots[at] = slot
	}
}
