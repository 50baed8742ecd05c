package index

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/varve-db/varve/series"
)

// rankedShare is how many pairs the table may have for each series to sort, for ranking them to
// beat comparing labels.
const rankedShare = 2048

// SortByLabels sorts refs by the order of their label sets.
func (t *Table) SortByLabels(refs []Ref) {
	if len(refs) < 2 {
		return
	}
	s := t.snapshot()
	defer s.close()
	if len(refs)*rankedShare < len(s.pairs) {
		slices.SortFunc(refs, s.comparer())
		return
	}
	new(Order).sort(s, refs)
}

// comparer returns a function that compares the labels of two series. It remembers how recent
// pairs compared, because most series differ first in a label with few values.
func (s *snapshot) comparer() func(a, b Ref) int {
	var recent [256]struct {
		a, b  pairID
		order int32
	}
	return func(a, b Ref) int {
		la, lb := s.labels(s.entry(a)), s.labels(s.entry(b))
		for i := range min(len(la), len(lb)) {
			if la[i] == lb[i] {
				continue
			}
			r := &recent[uint8(la[i]+31*lb[i])]
			if r.a != la[i] || r.b != lb[i] {
				r.a, r.b = la[i], lb[i]
				r.order = int32(series.Compare(s.segment(r.a), s.segment(r.b)))
			}
			return int(r.order)
		}
		return cmp.Compare(len(la), len(lb))
	}
}

// keyRun is how many keys are made side by side, step by step, so that their cache misses overlap.
const keyRun = 32

// rankSpan covers the ranks that some series have at one position of their labels. Less below,
// they are at least 1 and fit into width bits.
type rankSpan struct {
	below uint32
	width int
}

// rankSpans returns a span for each position. Most are narrow, so that one key holds many ranks.
func (s *snapshot) rankSpans(refs []Ref, ranks []uint32) []rankSpan {
	var low, high []uint32
	for _, ref := range refs {
		ids := s.labels(s.entry(ref))
		for len(low) < len(ids) {
			low, high = append(low, math.MaxUint32), append(high, 0)
		}
		for i, id := range ids {
			low[i], high[i] = min(low[i], ranks[id]), max(high[i], ranks[id])
		}
	}
	spans := make([]rankSpan, len(low))
	for i := range spans {
		spans[i] = rankSpan{below: low[i] - 1, width: bits.Len32(high[i] - low[i] + 1)}
	}
	return spans
}

// sortRanked sorts series whose labels before the from-th are equal. A key holds as many ranks
// as fit; absent labels count as 0, and come first.
func (s *snapshot) sortRanked(list, spare []keyed, ranks []uint32, spans []rankSpan, from int) {
	to := from
	for width := 0; to < len(spans) && width+spans[to].width <= 64; to++ {
		width += spans[to].width
	}
	var sets [keyRun][]pairID
	more := false
	for run := range slices.Chunk(list, keyRun) {
		for i, k := range run {
			sets[i] = s.labels(s.entry(Ref(k.id)))
		}
		for i, ids := range sets[:len(run)] {
			key := uint64(0)
			for at := from; at < to; at++ {
				key <<= spans[at].width
				if at < len(ids) {
					key |= uint64(ranks[ids[at]] - spans[at].below)
				}
			}
			run[i].key = key
			more = more || len(ids) > to
		}
	}
	sortKeyed(list, spare)
	if more {
		eachTie(list, func(tie []keyed) { s.sortRanked(tie, spare, ranks, spans, to) })
	}
}

// sortPairs sorts pairs by name and value.
func (s *snapshot) sortPairs(ids []pairID, room *sortRoom) {
	list, spare := room.take(len(ids))
	for i, id := range ids {
		list[i].id = uint32(id)
	}
	s.sortTexts(list, spare, false, 0)
	for i, k := range list {
		ids[i] = pairID(k.id)
	}
}

// keyBytes is how many bytes of a text a key holds. Its last byte counts those that the text has
// from there on, up to one more.
const keyBytes = 7

// sortTexts sorts pairs that are equal before an offset in their names, or in their values.
func (s *snapshot) sortTexts(list, spare []keyed, inValue bool, offset int) {
	var segments [keyRun][]byte
	for run := range slices.Chunk(list, keyRun) {
		for i, k := range run {
			segments[i] = s.segment(pairID(k.id))
		}
		for i, segment := range segments[:len(run)] {
			run[i].key = uint64(segment[0] + segment[len(segment)-1]) // only loads it
		}
		for i, segment := range segments[:len(run)] {
			text, rest, _ := series.CutString(segment)
			if inValue {
				text, _, _ = series.CutString(rest)
			}
			run[i].key = textKey(text[offset:])
		}
	}
	sortKeyed(list, spare)
	eachTie(list, func(tie []keyed) {
		if uint8(tie[0].key) > keyBytes {
			next := offset + keyBytes
			if inValue && len(tie) == len(list) { // paths and container IDs share long beginnings
				next += s.sharedBytes(tie, next)
			}
			s.sortTexts(tie, spare, inValue, next)
		} else if !inValue {
			s.sortTexts(tie, spare, true, 0)
		}
	})
}

// sharedBytes returns how many bytes the values of pairs have in common from an offset on.
// It returns 0 as soon as these would not fill a key.
func (s *snapshot) sharedBytes(list []keyed, offset int) int {
	shared := s.value(pairID(list[0].id))[offset:]
	for _, k := range list[1:] {
		text := s.value(pairID(k.id))[offset:]
		if !bytes.HasPrefix(text, shared) {
			n := 0
			for n < len(text) && text[n] == shared[n] {
				n++
			}
			shared = shared[:n]
		}
		if len(shared) < keyBytes {
			return 0
		}
	}
	return len(shared)
}

func textKey(text []byte) uint64 {
	if len(text) > keyBytes {
		return binary.BigEndian.Uint64(text)&^0xff | (keyBytes + 1)
	}
	key := uint64(len(text))
	for i, b := range text {
		key |= uint64(b) << (56 - 8*i)
	}
	return key
}

// keyed is a series or a pair with a number that sorts as a part of its labels does.
type keyed struct {
	key uint64
	id  uint32
}

// sortRoom is the memory of sorts that follow one another.
type sortRoom []keyed

// take returns two lists of n entries.
func (r *sortRoom) take(n int) (list, spare []keyed) {
	if len(*r) < 2*n {
		*r = make([]keyed, 2*n)
	}
	return (*r)[:n], (*r)[n : 2*n]
}

// eachTie visits the runs of two or more equal keys.
func eachTie(list []keyed, visit func(tie []keyed)) {
	for from := 0; from < len(list); {
		to := from + 1
		for to < len(list) && list[to].key == list[from].key {
			to++
		}
		if to-from > 1 {
			visit(list[from:to])
		}
		from = to
	}
}

// insertedMax is up to how many entries are sorted by insertion.
const insertedMax = 32

// sortKeyed is a radix sort that begins with the highest bits in which the keys differ. It is
// stable, so that ties stay in the order of their memory. spare is at least as long as list.
func sortKeyed(list, spare []keyed) {
	if len(list) <= insertedMax {
		for i := 1; i < len(list); i++ {
			k, at := list[i], i
			for ; at > 0 && list[at-1].key > k.key; at-- {
				list[at] = list[at-1]
			}
			list[at] = k
		}
		return
	}
	var differ uint64
	for i := range list {
		differ |= list[i].key ^ list[0].key
	}
	if differ == 0 {
		return
	}
	shift := max(bits.Len64(differ)-8, 0)
	var next [256]uint32
	for i := range list {
		next[uint8(list[i].key>>shift)]++
	}
	at := uint32(0)
	for digit, n := range next {
		next[digit] = at
		at += n
	}
	for _, k := range list {
		digit := uint8(k.key >> shift)
		spare[next[digit]] = k
		next[digit]++
	}
	copy(list, spare)
	from := uint32(0)
	for _, to := range next {
		if to-from > 1 {
			sortKeyed(list[from:to], spare)
		}
		from = to
	}
}
