package ha

import (
	"math/bits"
	"slices"
	"unsafe"

	"github.com/varve-db/varve/ingest/remotewrite"
)

const (
	// trackBytes is what a table takes for each track that it has room for.
	trackBytes = int64(unsafe.Sizeof(track{})) + 2*4
	// warmMax is how many stamps are looked up together.
	warmMax = 64
)

// table has tracks in the order in which their series first came. Senders mostly repeat that order, so the
// track after the last one found is tried first. For other orders the processor fetches many tracks at once,
// which a map would not allow.
type table struct {
	tracks []track
	slots  []uint32 // 1 + an index in tracks, by hash with linear probing. At most half are used.
	next   int      // the track to try first
	missed int      // wrong tries since the last warm
	warmed uint64   // keeps the compiler from dropping the reads of warm
}

func (tb *table) home(hash uint64) int {
	i, _ := bits.Mul64(hash, uint64(len(tb.slots)))
	return int(i)
}

// slot returns the slot of a series, or the free slot for it. The table has slots.
func (tb *table) slot(hash uint64) *uint32 {
	for i := tb.home(hash); ; i++ {
		if i == len(tb.slots) {
			i = 0
		}
		if n := &tb.slots[i]; *n == 0 || tb.tracks[*n-1].hash == hash {
			return n
		}
	}
}

// find returns the track of a series, or nil. It is valid until the table is resized.
func (tb *table) find(hash uint64) *track {
	if i := tb.next; i < len(tb.tracks) && tb.tracks[i].hash == hash {
		tb.next++
		return &tb.tracks[i]
	}
	if len(tb.tracks) == 0 {
		return nil
	}
	tb.missed++
	n := *tb.slot(hash)
	if n == 0 {
		return nil
	}
	tb.next = int(n)
	return &tb.tracks[n-1]
}

// warm begins to fetch the tracks of the stamps from i on, for every warmMax-th i, unless they come in order.
func (tb *table) warm(stamps []remotewrite.Stamp, i int) {
	if i%warmMax == 0 && tb.missed > 0 {
		tb.fetch(stamps[i:min(i+warmMax, len(stamps))])
	}
}

func (tb *table) fetch(stamps []remotewrite.Stamp) {
	scattered := tb.missed > warmMax/8
	tb.missed = 0
	if !scattered || len(tb.tracks) == 0 {
		return
	}
	var found [warmMax]uint32
	for i, s := range stamps {
		found[i] = tb.slots[tb.home(s.Series)]
	}
	sum := tb.warmed
	for _, n := range found[:len(stamps)] {
		k := &tb.tracks[max(n, 1)-1]
		sum += k.hash + uint64(k.sender) // A track lies in two cache lines.
	}
	tb.warmed = sum
}

// roomFor returns the size of a table that is to have some tracks, and to grow.
func roomFor(tracks int) int { return tracks + tracks/2 }

// resize moves the tracks into a table of another size. It fails if that takes more memory than is left.
func (t *Tracker) resize(tb *table, room int) bool {
	before := cap(tb.tracks)
	more := trackBytes * int64(room-before)
	if t.tracked.Add(more) > t.options.BufferBytesMax && more > 0 {
		t.tracked.Add(-more)
		return false
	}
	t.options.Holder.Add(trackBytes * int64(room))
	tb.tracks = append(make([]track, 0, room), tb.tracks...)
	tb.slots = make([]uint32, 2*room)
	for i := range tb.tracks {
		*tb.slot(tb.tracks[i].hash) = uint32(i + 1)
	}
	t.options.Holder.Add(-trackBytes * int64(before))
	return true
}

// insert returns the track of a series, which may be new. It returns nil if there is no room.
func (t *Tracker) insert(tb *table, hash uint64) *track {
	if k := tb.find(hash); k != nil {
		return k
	}
	const fewest = 8
	n := len(tb.tracks)
	if n == cap(tb.tracks) && !t.resize(tb, roomFor(max(n, fewest))) {
		return nil
	}
	*tb.slot(hash) = uint32(n + 1)
	tb.tracks = append(tb.tracks, track{hash: hash})
	return &tb.tracks[n]
}

// remove forgets some tracks, and frees their memory.
func (t *Tracker) remove(tb *table, gone func(track) bool) {
	before := len(tb.tracks)
	tb.tracks = slices.DeleteFunc(tb.tracks, gone)
	if len(tb.tracks) < before {
		t.resize(tb, min(roomFor(len(tb.tracks)), cap(tb.tracks)))
	}
}
