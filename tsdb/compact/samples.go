package compact

import (
	"cmp"
	"errors"
	"slices"
	"unsafe"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/head"
)

const (
	// rowsBytes is how much memory is taken for rows at a time.
	rowsBytes = 64 << 10
	// chunkBytes is what a chunk takes in a list that grows by doubling.
	chunkBytes    = 3 * int(unsafe.Sizeof(chunks.Chunk{})) / 2
	exemplarBytes = int(unsafe.Sizeof(head.Exemplar{}))
)

// errBlockFull means that the samples of a block exceed their memory.
var errBlockFull = errors.New("the block of series is too large")

// blockSamples is the samples of one block of series.
type blockSamples struct {
	places    [][]sealPlace // by input
	ordinals  []uint32      // of the places of one input
	loaded    [][]chunks.Chunk
	rows      []byte // the last rows read; their chunks are in loaded
	exemplars [][]head.Exemplar

	bytes, bytesMax int    // of memory
	read            uint64 // bytes of chunks
}

// sealPlace is a series of an input, and which one of the block it is.
type sealPlace struct {
	ordinal uint32
	entry   int
}

// reset empties b for a block of n series.
func (b *blockSamples) reset(inputs, n, bytesMax int) {
	for len(b.places) < inputs {
		b.places = append(b.places, nil)
	}
	for i := range b.places {
		b.places[i] = b.places[i][:0]
	}
	kept := 0
	for i, list := range b.loaded {
		b.forget(i)
		// Each list is as long as the longest that it has held, so together they could outgrow a block.
		kept += cap(list) * chunkBytes
		if i >= n || kept > bytesMax {
			b.loaded[i] = nil
		}
	}
	b.loaded = slices.Grow(b.loaded[:0], n)[:n]
	b.exemplars = slices.Grow(b.exemplars[:0], n)[:n]
	b.rows = b.rows[:0]
	b.bytes, b.read = 0, 0
	b.bytesMax = bytesMax
}

// hold counts memory. A single series may take any amount.
func (b *blockSamples) hold(bytes int) error {
	b.bytes += bytes
	if b.bytes > b.bytesMax && len(b.loaded) > 1 {
		return errBlockFull
	}
	return nil
}

// decode adds the chunks of a row to those of a series.
func (b *blockSamples) decode(entry int, row []byte, start int64, list int) (err error) {
	if cap(b.rows)-len(b.rows) < len(row) {
		b.rows = make([]byte, 0, max(rowsBytes, len(row)))
	}
	at, before := len(b.rows), len(b.loaded[entry])
	b.rows = append(b.rows, row...)
	if b.loaded[entry], err = chunks.DecodeList(b.loaded[entry], b.rows[at:], start, list); err != nil {
		return err
	}
	return b.hold(len(row) + (len(b.loaded[entry])-before)*chunkBytes)
}

// countSealed counts the bytes that a sealed input is about to give.
func (b *blockSamples) countSealed(n int64) error {
	b.read += uint64(n)
	return b.hold(0)
}

// forget lets go of the samples of a series.
func (b *blockSamples) forget(i int) {
	clear(b.loaded[i])
	b.loaded[i] = b.loaded[i][:0]
	b.exemplars[i] = nil
}

// readBlock reads the samples of the gathered series [from, to), or returns errBlockFull.
func (s *Merge) readBlock(from, to int) error {
	b := &s.samples
	b.reset(len(s.Inputs), to-from, s.blockBytes(to-from))
	for at := from; at < to; at++ {
		for _, x := range s.gathered.membersOf(at) {
			b.places[x.input] = append(b.places[x.input], sealPlace{x.ordinal, at - from})
		}
	}
	number := 0
	for i := range s.Inputs {
		slices.SortFunc(b.places[i], func(x, y sealPlace) int { return cmp.Compare(x.ordinal, y.ordinal) })
		if err := s.readInput(&s.Inputs[i], b.places[i], &number); err != nil {
			return err
		}
	}
	s.BytesIn += b.read
	return nil
}

// readInput adds what an input has of the series at places.
func (s *Merge) readInput(in *Input, places []sealPlace, number *int) error {
	if len(places) == 0 {
		return nil
	}
	b := &s.samples
	b.ordinals = b.ordinals[:0]
	for _, p := range places {
		b.ordinals = append(b.ordinals, p.ordinal)
	}
	read := s.readFlushed
	if in.Sealed() {
		read = s.readSealed
	}
	if err := read(in, places, number); err != nil {
		return err
	}
	return s.readExemplars(in, places)
}

// readFlushed adds the chunks of all flushes.
func (s *Merge) readFlushed(in *Input, places []sealPlace, number *int) error {
	b := &s.samples
	err := in.Flushed(b.ordinals, func(flush, i int, row []byte) error {
		b.read += uint64(len(row))
		return b.decode(places[i].entry, row, in.Held.ID.Start, *number+flush)
	})
	*number += len(in.Held.Flushes)
	return s.leaveOut(in, err)
}

// readSealed adds the samples of a sealed generation.
func (s *Merge) readSealed(in *Input, places []sealPlace, number *int) error {
	if s.sealed == nil {
		s.sealed = &block.SealedReader{TimesBytes: s.Pace.env.Budget.Part(timesShare).AtMost(block.TimesBytesMax)}
	}
	b, f := &s.samples, &in.Held.Flushes[0]
	wanted := block.Range{Min: f.MinTime, Max: f.MaxTime, Charge: b.countSealed}
	err := s.sealed.Floats(in.Reader, b.ordinals, wanted, func(i int, c chunks.Chunk) {
		at := &b.loaded[places[i].entry]
		*at = append(*at, c.WithList(*number, len(*at)))
		b.bytes += chunkBytes + 8*(len(c.Times)+len(c.Values)+len(c.Starts))
	})
	*number++
	if err = s.leaveOut(in, err); err == nil {
		err = s.sealed.Histograms(in.Reader, b.ordinals, wanted, func(i int, row []byte) error {
			return b.decode(places[i].entry, row, in.Held.ID.Start, *number)
		})
	}
	*number++
	return s.leaveOut(in, err)
}

// readExemplars adds the exemplars of all flushes.
func (s *Merge) readExemplars(in *Input, places []sealPlace) error {
	b := &s.samples
	for _, f := range in.Held.Flushes {
		if f.Exemplars == 0 {
			continue
		}
		var full error
		err := in.Exemplars(f.Flush, b.ordinals, f.MinTime, f.MaxTime, func(i int, found []head.Exemplar) {
			for _, x := range found {
				full = b.hold(exemplarBytes + len(x.Labels))
			}
			if full == nil {
				at := &b.exemplars[places[i].entry]
				*at = append(*at, found...)
			}
		})
		if err := cmp.Or(s.leaveOut(in, err), full); err != nil {
			return err
		}
	}
	return nil
}
