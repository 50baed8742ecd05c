package read

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/tsdb/block"
)

// A series that is still being written lies in memory, and also in the compacted data and the flushes on disk. This
// file saves a wide query from reading the series' labels in each of these places.
//
// On disk a series has a number, its ordinal, and in memory it has a reference. The cache block.Twins maps the one to
// the other. The merge fills that cache whenever it finds a series in both places. A later query leaves such series
// out of the cursors that read labels from disk. The merge adds their places when it meets them in memory.

// twinJoin joins a selection's series in memory with the same series on disk.
type twinJoin struct {
	refs    []index.Ref // the selected series in memory
	numbers refNumbers  // of refs; empty until a generation needs them
	parts   []twinPart  // in the order of their readers
	rows    int         // how many ordinals the parts have together
}

// twinPart is what the join knows of one generation.
type twinPart struct {
	reader int32
	twins  *block.Twins
	// ordinals has an element for each number of twinJoin.numbers: the series' ordinal plus 1, or 0 if the generation
	// lacks the series or a cursor gives it. It is nil if the cache knew no series.
	ordinals []uint32
}

const (
	// A generation takes part in the join if it has a series for each sparseShare in memory.
	sparseShare = 8
	// The join may take this part of Storage.ListBytesMax. A small node needs its memory more than the speed.
	joinShare = 16
)

// withoutTwins returns those of a generation's selected series that are not known to be selected in memory too.
// The join keeps the others.
func (b *selectionBuilder) withoutTwins(reader int, among *roaring.Bitmap) (*roaring.Bitmap, error) {
	j := &b.join
	// An ordinal for each series in memory would be a waste for a generation that has few of them.
	isSparse := int(among.GetCardinality())*sparseShare < len(j.refs)
	bytes := int64(len(j.refs)) * ordinalBytes
	lacksRoom := b.bytesMax > 0 && int64(len(j.parts)+1)*bytes > b.bytesMax/joinShare
	if len(j.refs) == 0 || isSparse || lacksRoom || b.want.limit > 0 {
		return among, nil
	}
	// The query holds its series in memory, so their references were not handed out again since it matched them.
	part := twinPart{reader: int32(reader), twins: b.q.readers[reader].Twins(b.q.storage.Series.Freed())}
	if part.twins == nil {
		return among, nil
	}
	if j.numbers.members == nil {
		j.numbers = numberRefs(j.refs)
		bytes += j.numbers.bytes()
	}
	if err := b.memory.Borrow(bytes); err != nil {
		return nil, err
	}
	rest := j.split(&part, among)
	j.parts = append(j.parts, part)
	return rest, nil
}

// split fills the ordinals of a part, and returns the series that are left.
func (j *twinJoin) split(part *twinPart, among *roaring.Bitmap) *roaring.Bitmap {
	rest, all := roaring.New(), among.ManyIterator()
	var batch [512]uint32
	for n := all.NextMany(batch[:]); n > 0; n = all.NextMany(batch[:]) {
		left := batch[:0]
		for _, ordinal := range batch[:n] {
			number, selected := j.numbers.find(part.twins.Ref(ordinal))
			if selected && part.ordinals == nil {
				part.ordinals = make([]uint32, len(j.refs))
			}
			// A series that left the memory and came back has two ordinals. A cursor gives the second one.
			if selected && part.ordinals[number] == 0 {
				part.ordinals[number] = ordinal + 1
				j.rows++
			} else {
				left = append(left, ordinal)
			}
		}
		rest.AddMany(left)
	}
	return rest
}

// complete takes the places on disk that the cursors gave for a series in memory. It tells the cache of them, and
// appends the places that the cache knew already. The result is in the order of the readers.
func (j *twinJoin) complete(ref index.Ref, rows []rowPlace) []rowPlace {
	number, _ := j.numbers.find(ref)
	given, count := rows, len(rows)
	for i := range j.parts {
		part := &j.parts[i]
		for ; len(given) > 0 && given[0].reader <= part.reader; given = given[1:] {
			if given[0].reader == part.reader {
				part.twins.Learn(given[0].ordinal, ref)
			}
		}
		if part.ordinals != nil && part.ordinals[number] != 0 {
			rows = append(rows, rowPlace{reader: part.reader, ordinal: part.ordinals[number] - 1})
		}
	}
	if hasBothKinds := count > 0 && len(rows) > count; hasBothKinds {
		slices.SortFunc(rows, func(a, b rowPlace) int {
			return cmp.Or(cmp.Compare(a.reader, b.reader), cmp.Compare(a.ordinal, b.ordinal))
		})
	}
	return rows
}

// refNumbers numbers some references from 0 on, in ascending order. It takes less than two bits for each possible
// reference, so it stays in the processor's cache where an array or a map would not.
type refNumbers struct {
	members []uint64 // a bit for each reference
	before  []uint32 // for each word of members: how many bits the earlier words have
}

func numberRefs(refs []index.Ref) refNumbers {
	words := slices.Max(refs)/64 + 1
	n := refNumbers{members: make([]uint64, words), before: make([]uint32, words)}
	for _, ref := range refs {
		n.members[ref/64] |= 1 << (ref % 64)
	}
	count := 0
	for i, word := range n.members {
		n.before[i] = uint32(count)
		count += bits.OnesCount64(word)
	}
	return n
}

func (n *refNumbers) bytes() int64 { return int64(len(n.members)) * (8 + 4) }

// find returns the number of a reference, and whether it has one.
func (n *refNumbers) find(ref index.Ref) (number int, ok bool) {
	if int(ref/64) >= len(n.members) {
		return 0, false
	}
	word, bit := n.members[ref/64], uint64(1)<<(ref%64)
	return int(n.before[ref/64]) + bits.OnesCount64(word&(bit-1)), word&bit != 0
}
