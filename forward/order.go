package forward

import (
	"encoding/binary"
	"slices"

	"github.com/zeebo/xxh3"
)

// A sender knows the last writesKnown to twice as many writes, and its row the last writesStored.
const (
	writesKnown  = 4096
	writesStored = 32
)

// order is how an item stands to the earlier ones of its series. A receiver may refuse those that are not in
// order, so they have requests of their own, where they take no other sample with them.
type order uint8

const (
	inOrder   order = iota
	late            // The epoch has an earlier item of its series that is as new or newer.
	rewritten       // Its record repeats an earlier one. If it is refused, nothing is lost.
)

// writes has the fingerprints of recent records.
type writes struct {
	newer, older map[uint64]struct{}
	last         [writesStored]uint64 // a ring
	count        int
}

// add reports whether the fingerprint is new.
func (w *writes) add(fingerprint uint64) bool {
	_, newer := w.newer[fingerprint]
	if _, older := w.older[fingerprint]; newer || older {
		return false
	}
	if w.newer == nil || len(w.newer) >= writesKnown {
		w.older = w.newer
		w.newer = map[uint64]struct{}{}
	}
	w.newer[fingerprint] = struct{}{}
	w.last[w.count%writesStored] = fingerprint
	w.count++
	return true
}

// encode returns the last fingerprints, the oldest first, as u64 in little-endian.
func (w *writes) encode() (stored []byte) {
	for i := max(w.count-writesStored, 0); i < w.count; i++ {
		stored = binary.LittleEndian.AppendUint64(stored, w.last[i%writesStored])
	}
	return stored
}

// restore makes the result of encode the last fingerprints.
func (w *writes) restore(stored []byte) {
	w.count = 0
	for ; len(stored) >= 8; stored = stored[8:] {
		fingerprint := binary.LittleEndian.Uint64(stored)
		delete(w.newer, fingerprint)
		delete(w.older, fingerprint)
		w.add(fingerprint)
	}
}

// markOrder sets the order of the items of one record.
func (r *round) markOrder(items []item) {
	const odd = 0x9e3779b97f4a7c15
	fingerprint := uint64(items[0].series.tenant)
	for i := range items {
		it := &items[i]
		value := it.value
		if it.kind == kindHistogram {
			span := r.histograms[it.value]
			value = xxh3.Hash(r.bytes[span.Start:span.End])
		}
		for _, part := range [...]uint64{uint64(it.series.hash), uint64(it.time), value} {
			fingerprint = (fingerprint ^ part) * odd
			fingerprint ^= fingerprint >> 32
		}
		switch {
		case it.kind == kindExemplar:
		case it.time <= it.series.newest:
			it.order = late
		default:
			it.series.newest = it.time
		}
	}
	if !r.writes.add(fingerprint) {
		for i := range items {
			items[i].order = rewritten
		}
	}
}

// witness returns the index of an item that tells whether a receiver has stored a request: sent alone, it is then
// out of order, and otherwise it blocks nothing. So it is the first of its series, and has a successor in the
// request or after it. Its time is at least since. The index is -1 if there is no such item.
func witness(items, after []item, since int64) int {
	first := map[*known]int{}
	for i := range items {
		it := &items[i]
		if it.kind == kindExemplar || it.order != inOrder {
			continue
		}
		if at, seen := first[it.series]; !seen {
			first[it.series] = i
		} else if items[at].time >= since {
			return at
		}
	}
	for i := range after {
		if at, seen := first[after[i].series]; seen && after[i].kind != kindExemplar {
			return at
		}
	}
	return -1
}

// lastOvertaken returns the index of the last sample that has a successor among the items, or -1. It leaves out one series.
func lastOvertaken(items []item, except *known) int {
	later := map[*known]bool{}
	for i, it := range slices.Backward(items) {
		if it.kind == kindExemplar || it.series == except {
			continue
		}
		if later[it.series] {
			return i
		}
		later[it.series] = true
	}
	return -1
}

// newestOf returns the last sample in a lane of each series that some requests have.
func newestOf(lane []item, requests [][]item) (newest []item) {
	wanted := map[*known]bool{}
	for _, items := range requests {
		for i := range items {
			wanted[items[i].series] = true
		}
	}
	for _, it := range slices.Backward(lane) {
		if wanted[it.series] && it.kind != kindExemplar { // An item that was taken out has no series.
			wanted[it.series] = false
			it.exemplar = 0
			newest = append(newest, it)
		}
	}
	return newest
}
