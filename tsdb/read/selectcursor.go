package read

import (
	"cmp"
	"sort"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

// A selector such as up{job="api"} finds series in several places: in memory, and in each generation on disk. A
// generation is like a block of Prometheus, and numbers its series by ordinals. It is sealed once it is compacted.
//
// This file lists the matching series of one place in label order, so that selectmerge.go can merge the places. A
// selector may match millions of series. So a cursor can read their label sets in batches, into memory that it reuses.

// inMemory is the value of cursor.reader for the series in memory.
const inMemory = -1

// cursor goes through some series of one place in label order.
type cursor struct {
	reader int32 // of the querier, or inMemory
	count  int   // of its series, at most

	// sets[at:] are the next series. In memory they have refs, and otherwise ordinals.
	sets     []labels.Labels
	ordinals []uint32
	refs     []index.Ref
	at       int

	newest  []block.Newest // beside sets; may be nil
	active  []bool         // beside sets: the series has samples in the range; nil for all
	repeats bool           // A set may come twice. Its series has left the memory between two flushes, and has come back.
	again   []keptPlaces   // later generations that have the very same series

	stream   *labelStream // reads the series behind sets; nil if sets has all
	borrowed bool         // The bytes of sets belong to a stream, so a selection must copy them.
}

// keptPlaces are the series that an earlier query selected from a generation, as the cache has them.
type keptPlaces struct {
	reader int32
	*block.Selected
}

// labelStream reads the label sets of a cursor a few at a time. Each read overwrites the sets of the read before.
//
// A sealed generation stores the buckets of a histogram side by side, so its ordinals follow label order only nearly.
// Each batch is sorted, and tells a floor: a label set that no unread set sorts before. The cursor gets the sets up to
// the floor. The others wait for the next batch.
type labelStream struct {
	unread int
	refs   []index.Ref // the unread series in memory

	strand    block.Strand            // the series on disk, and how to find the floor
	ordinals  roaring.ManyIntIterable // the unread part of strand
	batch     []uint32                // of ordinals, read last
	pending   []index.Matcher         // that the index has not applied, so each label set is checked
	divisible bool                    // the unread series may be split by their value of le: see divide

	// sets and ids have the series of the cursor, and behind them those that wait. Their bytes lie in text.
	sets        []labels.Labels
	ids         []uint32
	text, spare []byte
	charged     int64 // bytes that count against the query's memory
}

// storedCursor returns a cursor that reads the series of a strand, as far as they satisfy pending.
func storedCursor(reader int32, s block.Strand, pending []index.Matcher) cursor {
	n := int(s.Ordinals.GetCardinality())
	stream := &labelStream{unread: n, strand: s, ordinals: s.Ordinals.ManyIterator(), pending: pending}
	return cursor{reader: reader, stream: stream, borrowed: true}
}

// refill reads batches until a cursor has a further series. It stops early if too many sets wait: see crowded.
func (m *merger) refill(c *cursor) error {
	s := c.stream
	s.drop(len(c.sets))
	c.sets, c.at = nil, 0
	for len(c.sets) == 0 && s.unread > 0 && !m.crowded(s) {
		// What waits for the floor doubles, so it is sorted few times.
		n := min(max(m.ahead, len(s.sets)), s.unread)
		s.unread -= n
		read := m.readStored
		if c.reader == inMemory {
			read = m.readMemory
		}
		if err := read(c, n); err != nil {
			return err
		}
		bytes := int64(cap(s.text)+cap(s.spare)) + int64(cap(s.sets))*listedBytes
		if err := cmp.Or(m.builder.ctx.Err(), m.hold(bytes-s.charged)); err != nil {
			return err
		}
		m.streamBytes += bytes - s.charged
		s.charged = bytes
	}
	return nil
}

// drop forgets the first n sets, and moves the waiting ones to the front.
func (s *labelStream) drop(n int) {
	waiting := len(s.sets) - n
	s.ids, s.sets = append(s.ids[:0], s.ids[len(s.ids)-waiting:]...), append(s.sets[:0], s.sets[n:]...)
	if waiting > 0 {
		s.text, s.spare = s.spare, s.text
	}
	s.moveTo(s.text, 0)
}

// moveTo copies the bytes of all sets into a buffer, and leaves room for more behind them. A buffer that is too small
// is replaced, and no set keeps it alive.
func (s *labelStream) moveTo(buffer []byte, more int) {
	size := more
	for _, set := range s.sets {
		size += len(textOf(set))
	}
	if cap(buffer) < size {
		buffer = make([]byte, 0, size)
	}
	s.text = buffer[:0]
	for i, set := range s.sets {
		from := len(s.text)
		s.text = append(s.text, textOf(set)...)
		s.sets[i] = labelsIn(s.text[from:])
	}
}

// add copies a label set behind the others. Further is how many more the present read may bring.
func (s *labelStream) add(ls series.Labels, further int, builder *labels.ScratchBuilder) error {
	const guessMax = 256 << 10   // One long set says little about the others.
	size := len(ls) + len(ls)/64 // Prometheus's form has up to two more bytes for a long name or value.
	if cap(s.text)-len(s.text) < size {
		s.moveTo(nil, size+max(min(further*size, guessMax), len(s.text)/4))
	}
	from := len(s.text)
	text, ok := appendShort(s.text, ls)
	if !ok {
		set, err := ls.Decode(builder)
		if err != nil {
			return err
		}
		text = append(s.text, textOf(set)...)
	}
	s.text, s.sets = text, append(s.sets, labelsIn(text[from:]))
	return nil
}

// readMemory reads the next n label sets of a cursor from the index in memory.
func (m *merger) readMemory(c *cursor, n int) error {
	s := c.stream
	c.refs, s.refs = s.refs[:n], s.refs[n:]
	err := m.builder.q.storage.Series.EachLabels(c.refs, func(i int, ls series.Labels) error {
		return s.add(ls, n-1-i, &m.arena.builder)
	})
	c.sets = s.sets
	return err
}

// readStored reads the next n label sets of a cursor from disk, and gives the cursor all sets up to the new floor.
func (m *merger) readStored(c *cursor, n int) error {
	s, r := c.stream, &m.builder.q.readers[c.reader]
	if cap(s.batch) < n {
		s.batch = make([]uint32, n)
	}
	s.batch = s.batch[:n]
	s.ordinals.NextMany(s.batch)
	var floor labels.Labels
	err := r.Labels(s.batch, func(i int, ls series.Labels) (err error) {
		if i == n-1 {
			floor, err = s.strand.Floor(ls).Decode(&m.arena.builder)
		}
		if err != nil || !block.Accepts(s.pending, ls) {
			return err
		}
		if err = s.add(ls, n-1-i, &m.arena.builder); err == nil {
			s.ids = append(s.ids, s.batch[i])
		}
		return err
	})
	if err := m.builder.q.tolerate(err, r.held.ID, DamagedIndex); err != nil {
		return err
	}
	c.repeats = !m.sorter.sort(s.sets, s.ids, r.Sealed())
	ready := len(s.sets)
	if s.unread > 0 {
		ready = sort.Search(ready, func(i int) bool { return labels.Compare(s.sets[i], floor) > 0 })
	}
	c.sets, c.ordinals = s.sets[:ready], s.ids[:ready]
	return nil
}

// crowdedShare is the part of Storage.ListBytesMax that the streams of a selection may fill with waiting sets.
const crowdedShare = 8

// crowded reports whether too many sets wait in a stream. That happens if many buckets agree in all labels before le.
func (m *merger) crowded(s *labelStream) bool {
	most := m.builder.bytesMax / crowdedShare
	return s.divisible && len(s.sets) >= m.ahead && most > 0 && m.streamBytes > most
}

// divide replaces a crowded cursor by one for its waiting sets, and one for each value of le among its unread sets.
// Those need no room to wait, but each of them passes over the label sets of all.
func (m *merger) divide(c *cursor) (parts []cursor, err error) {
	s, r := c.stream, &m.builder.q.readers[c.reader]
	unread := s.strand.Ordinals.Clone()
	unread.RemoveRange(0, uint64(s.batch[len(s.batch)-1])+1)
	strands, err := r.BoundStrands(unread)
	if block.IsDamage(err) { // The label sets may be whole, so they go on waiting.
		s.divisible = false
		return []cursor{*c}, nil
	}
	parts = append(parts, cursor{reader: c.reader, sets: s.sets, ordinals: s.ids, repeats: c.repeats, borrowed: true})
	for _, strand := range strands {
		parts = append(parts, storedCursor(c.reader, strand, s.pending))
		err = cmp.Or(err, m.hold(int64(strand.Ordinals.GetSizeInBytes())))
	}
	m.ahead = max(m.ahead/len(parts), aheadMin)
	return parts, err
}
