package ha

import (
	"math/bits"
	"unsafe"

	"github.com/varve-db/varve/ingest/remotewrite"
)

const (
	trackBytes = int64(unsafe.Sizeof(track{}))
	// warmMax is how many stamps are looked up together.
	warmMax = 64
)

// table has tracks by the hash of their series, with linear probing. Unlike a map, it lets the processor
// fetch the tracks of many series at once.
type table struct {
	slots  []track // At most three quarters are used.
	used   int
	warmed uint64 // keeps the compiler from dropping the reads of warm
}

func (tb *table) home(hash uint64) int {
	i, _ := bits.Mul64(hash, uint64(len(tb.slots)))
	return int(i)
}

// slot returns the track of a series, or the free slot for it. The table has slots.
func (tb *table) slot(hash uint64) *track {
	for i := tb.home(hash); ; i++ {
		if i == len(tb.slots) {
			i = 0
		}
		if k := &tb.slots[i]; !k.used || k.hash == hash {
			return k
		}
	}
}

// find returns the track of a series, or nil. It is valid until the table is resized.
func (tb *table) find(hash uint64) *track {
	if tb.used == 0 {
		return nil
	}
	if k := tb.slot(hash); k.used {
		return k
	}
	return nil
}

// warm begins to fetch the tracks of the stamps from i on, for every warmMax-th i.
func (tb *table) warm(stamps []remotewrite.Stamp, i int) {
	if i%warmMax != 0 || tb.used == 0 {
		return
	}
	sum := tb.warmed
	for _, s := range stamps[i:min(i+warmMax, len(stamps))] {
		at := tb.home(s.Series)
		sum += tb.slots[at].hash + tb.slots[min(at+1, len(tb.slots)-1)].hash
	}
	tb.warmed = sum
}

// slotsFor returns a size at which half of the slots are used.
func slotsFor(tracks int) int { return 2 * tracks }

// resize moves the tracks into a table of another size. It fails if that takes more memory than is left.
func (t *Tracker) resize(tb *table, slots int) bool {
	more := trackBytes * int64(slots-len(tb.slots))
	if t.tracked.Add(more) > t.options.BufferBytesMax && more > 0 {
		t.tracked.Add(-more)
		return false
	}
	t.options.Memory.Add(trackBytes * int64(slots))
	before := tb.slots
	tb.slots = make([]track, slots)
	for i := range before {
		if before[i].used {
			*tb.slot(before[i].hash) = before[i]
		}
	}
	t.options.Memory.Give(trackBytes * int64(len(before)))
	return true
}

// insert returns the track of a series, which may be new. It returns nil if there is no room.
func (t *Tracker) insert(tb *table, hash uint64) *track {
	if k := tb.find(hash); k != nil {
		return k
	}
	const fewest = 8
	if 4*(tb.used+1) > 3*len(tb.slots) && !t.resize(tb, slotsFor(max(tb.used, fewest))) {
		return nil
	}
	k := tb.slot(hash)
	*k = track{hash: hash, used: true}
	tb.used++
	return k
}

// remove forgets some tracks, and frees their memory.
func (t *Tracker) remove(tb *table, gone func(*track) bool) {
	before := tb.used
	for i := range tb.slots {
		if k := &tb.slots[i]; k.used && gone(k) {
			k.used = false
			tb.used--
		}
	}
	if tb.used < before {
		t.resize(tb, min(slotsFor(tb.used), len(tb.slots)))
	}
}
