package spill

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
)

const (
	headerBytes = 8
	entryBytes  = 24
	sliceBytes  = 24
	// Records below sharedBytesMax share chunks of up to chunkBytesMax.
	sharedBytesMax, chunkBytesMax = 8 << 10, 128 << 10
)

// record is u32 length of the key, u32 length of the value, the key and the value.
type record []byte

func firstRecord(data []byte) record {
	end := headerBytes + binary.LittleEndian.Uint32(data) + binary.LittleEndian.Uint32(data[4:])
	return data[:end:end]
}

func (r record) key() []byte   { return r[headerBytes:][:binary.LittleEndian.Uint32(r)] }
func (r record) value() []byte { return r[headerBytes+binary.LittleEndian.Uint32(r):] }

// batch is records in memory. It has few pointers, so it costs the garbage collector little.
type batch struct {
	separate bool // each record has its own chunk, as truncate needs it
	chunks   [][]byte
	spare    [][]byte // empty chunks to be used again
	entries  []entry
	bytes    int
}

// entry names a record. The first 16 bytes of its key decide most comparisons.
type entry struct {
	high, low     uint64
	chunk, offset uint32
}

func (b *batch) add(key, value []byte) {
	size, last := headerBytes+len(key)+len(value), len(b.chunks)-1
	if last < 0 || cap(b.chunks[last])-len(b.chunks[last]) < size {
		b.chunks = append(b.chunks, b.newChunk(size))
		last++
		b.bytes += cap(b.chunks[last]) + sliceBytes
	}
	var prefix [16]byte
	copy(prefix[:], key)
	chunk := b.chunks[last]
	b.entries = append(b.entries, entry{
		binary.BigEndian.Uint64(prefix[:]), binary.BigEndian.Uint64(prefix[8:]), uint32(last), uint32(len(chunk)),
	})
	b.bytes += entryBytes
	chunk = binary.LittleEndian.AppendUint32(chunk, uint32(len(key)))
	chunk = binary.LittleEndian.AppendUint32(chunk, uint32(len(value)))
	b.chunks[last] = append(append(chunk, key...), value...)
}

// newChunk returns an empty chunk with room for a record.
func (b *batch) newChunk(size int) []byte {
	for len(b.spare) > 0 {
		chunk := b.spare[0]
		b.spare[0] = nil
		b.spare = b.spare[1:]
		if cap(chunk) >= size {
			return chunk[:0]
		}
	}
	if !b.separate && size < sharedBytesMax {
		size *= max(min(b.bytes/8, chunkBytesMax)/size, 1)
	}
	return make([]byte, 0, size)
}

func (b *batch) record(e entry) record { return firstRecord(b.chunks[e.chunk][e.offset:]) }

// sort sorts the entries by their keys: with compare, or by bytes if that is nil.
func (b *batch) sort(compare func(a, b []byte) int) {
	if compare != nil {
		// This sort needs about one comparison for each record that is nearly in its place.
		slices.SortStableFunc(b.entries, func(x, y entry) int { return compare(b.record(x).key(), b.record(y).key()) })
		return
	}
	slices.SortFunc(b.entries, func(x, y entry) int {
		switch {
		case x.high != y.high:
			return cmp.Compare(x.high, y.high)
		case x.low != y.low:
			return cmp.Compare(x.low, y.low)
		}
		return cmp.Or(bytes.Compare(b.record(x).key(), b.record(y).key()), int(x.chunk)-int(y.chunk), int(x.offset)-int(y.offset))
	})
}

// truncate keeps the first n records of a sorted batch.
func (b *batch) truncate(n int) {
	chunks := make([][]byte, n, len(b.chunks))
	b.entries, b.bytes = b.entries[:n], 0
	for i, e := range b.entries {
		chunks[i] = b.chunks[e.chunk]
		b.entries[i].chunk = uint32(i)
		b.bytes += len(chunks[i]) + sliceBytes + entryBytes
	}
	b.chunks = chunks
}

func (b *batch) dropValues() {
	chunks := b.chunks
	*b = batch{separate: b.separate, entries: b.entries[:0]}
	for i, rest := range chunks {
		for chunks[i] = nil; len(rest) > 0; {
			r := firstRecord(rest)
			b.add(r.key(), nil)
			rest = rest[len(r):]
		}
	}
}

// records returns a source of the records, in the order of the entries.
func (b *batch) records() source {
	rest := b.entries
	return func() (record, error) {
		if len(rest) == 0 {
			return nil, nil
		}
		r := b.record(rest[0])
		rest = rest[1:]
		return r, nil
	}
}
