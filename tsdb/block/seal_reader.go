package block

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
)

// errEnough ends a walk through a row of labels.
var errEnough = errors.New("enough")

// sealedLabels is Labels for rows of several sets.
func (r *Reader) sealedLabels(ordinals []uint32, visit func(i int, ls series.Labels) error) error {
	if len(ordinals) == 0 {
		return nil
	}
	prefix := r.key(familyLabels)
	rows, err := r.store.Scan(prefix, r.key(familyLabels+1))
	if err != nil {
		return err
	}
	defer rows.Close()
	it := &leaps{Iterator: rows}
	var buffer, seek []byte
	next := 0 // index into ordinals
	valid := false
	last := uint32(0) // ordinal of the row before
	for next < len(ordinals) {
		// The next row is mostly near; one seek beats a few steps.
		near := valid && ordinals[next]-last <= 2*labelsPerRow
		if near {
			valid = it.Next()
		}
		if !near || valid && binary.BigEndian.Uint32(it.Key()[len(prefix):]) < ordinals[next] {
			seek = keyspace.AppendUint32(append(seek[:0], prefix...), ordinals[next])
			valid = it.SeekGE(seek)
		}
		if !valid {
			break
		}
		row := it.Value()
		last = binary.BigEndian.Uint32(it.Key()[len(prefix):])
		first := last + 1 - uint32(countLabels(row))
		for it.lost != nil && next < len(ordinals) && ordinals[next] < first {
			next++ // in a row before this one, which cannot be read
		}
		buffer, err = eachLabels(row, buffer[:0], func(i int, ls series.Labels) error {
			for next < len(ordinals) && ordinals[next] == first+uint32(i) {
				if err := visit(next, ls); err != nil {
					return err
				}
				next++
			}
			if next == len(ordinals) || ordinals[next] > last {
				return errEnough
			}
			return nil
		})
		if err != nil && err != errEnough {
			return err
		}
		if next < len(ordinals) && ordinals[next] <= last {
			return fmt.Errorf("%w: labels of series %d are missing", ErrCorrupt, ordinals[next])
		}
	}
	return it.Err()
}

// SealedReader reads the samples of sealed generations; it keeps its scratch,
// and the timestamps that it decoded last. One goroutine uses it at a time.
type SealedReader struct {
	// TimesBytes bounds the timestamps that are kept, of all generations. With 0, only those of the last
	// generation are kept, up to TimesBytesMax.
	TimesBytes int

	cell    column.CellReader
	decoder column.Decoder
	times   map[readerColumn][]int64
	held    int // bytes of times
	reader  *Reader
	floats  []float64  // unused end of the last allocation
	row     []byte     // of histograms, with timestamps
	rows    *timesRows // may be nil; whoever sets it closes it
}

// readerColumn names a timestamp column of a generation.
type readerColumn struct {
	reader *Reader
	number uint32
}

const (
	// TimesBytesMax bounds the decoded timestamps that a SealedReader or a SealedScratch keeps.
	TimesBytesMax = 32 << 20
	// A column takes so much besides its timestamps, in a SealedReader and in a SealedScratch.
	readerColumnBytes  = 80
	scratchColumnBytes = 192
)

// Range is what is wanted of a series: the samples with times in [Min, Max].
type Range struct {
	Min, Max int64
	// Charge is called with the bytes that are about to be read or decoded.
	Charge func(bytes int64) error
}

// Floats calls visit with decoded chunks of the floats in the range of each
// ordinal, in order of ordinal and time; ordinals must ascend. The chunks' memory
// is the caller's, but shared with others: it must not be changed.
func (s *SealedReader) Floats(r *Reader, ordinals []uint32, wanted Range, visit func(i int, c chunks.Chunk)) error {
	if len(ordinals) == 0 {
		return nil
	}
	s.use(r)
	if s.rows == nil {
		s.rows = new(timesRows)
		defer func() {
			s.rows.close()
			s.rows = nil
		}()
	}
	rows, err := r.store.Scan(r.key(familyValues), r.key(familyValues+1))
	if err != nil {
		return err
	}
	defer rows.Close()
	it := &leaps{Iterator: rows}
	plan := r.generation.Flushes[0].Sealed.Slices
	firstSlice, lastSlice := uint16(plan.of(wanted.Min)), uint16(plan.of(wanted.Max))
	prefix := len(r.prefix) + 1
	seek := append(make([]byte, 0, prefix+6), r.key(familyValues)...)
	for next := 0; next < len(ordinals); {
		if !it.SeekGE(keyspace.AppendUint16(keyspace.AppendUint32(seek[:prefix], ordinals[next]), 0)) {
			break
		}
		last := binary.BigEndian.Uint32(it.Key()[prefix:])
		end := next
		for end < len(ordinals) && ordinals[end] <= last {
			end++
		}
		valid := true
		if binary.BigEndian.Uint16(it.Key()[prefix+4:]) < firstSlice {
			valid = it.SeekGE(keyspace.AppendUint16(keyspace.AppendUint32(seek[:prefix], last), firstSlice))
		}
		for ; valid && binary.BigEndian.Uint32(it.Key()[prefix:]) == last && binary.BigEndian.Uint16(it.Key()[prefix+4:]) <= lastSlice; valid = it.Next() {
			err := s.cellFloats(it, ordinals[next:end], wanted, func(i int, c chunks.Chunk) { visit(next+i, c) })
			if it.lose(err) != nil {
				return err
			}
		}
		if err := it.Iterator.Err(); !valid && err != nil {
			return err // the next seek would forget it
		}
		next = end
	}
	return it.Err()
}

// Reset forgets what was read.
func (s *SealedReader) Reset() {
	if s.reader != nil { // else it is as new, and it is large
		*s = SealedReader{}
	}
}

// use forgets what belongs to another reader, unless TimesBytes keeps it.
func (s *SealedReader) use(r *Reader) {
	if s.reader == nil || s.reader != r && s.TimesBytes == 0 {
		s.times, s.held = map[readerColumn][]int64{}, 0
	}
	s.reader = r
}

// cellFloats decodes what is wanted of the cell at it. It returns a PartialError if some
// runs of floats cannot be read.
func (s *SealedReader) cellFloats(it *leaps, ordinals []uint32, wanted Range, visit func(i int, c chunks.Chunk)) error {
	row := it.Value()
	if row == nil {
		return it.Err()
	}
	if err := s.cell.Open(row, column.Limits{}); err != nil {
		return err
	}
	var lost error
	end := 0
	for i, ordinal := range ordinals {
		if end == s.cell.Len() || ordinal < s.cell.Series(end) {
			continue
		}
		var first int
		first, end = s.cell.FindFrom(end, ordinal)
		for entry := first; entry < end; entry++ {
			at := s.cell.Times(entry)
			times, err := s.timesOf(at)
			if IsDamage(err) {
				lost = &PartialError{err}
				continue
			}
			if err != nil {
				return err
			}
			if times[0] > wanted.Max || times[len(times)-1] < wanted.Min {
				continue
			}
			n := len(times)
			if err := wanted.Charge(int64(n) * 8); err != nil {
				return err
			}
			values := s.alloc(n)
			if err := s.cell.Values(values, entry); err != nil {
				return err
			}
			var starts []int64
			if s.cell.HasStarts(entry) {
				starts = make([]int64, n)
				if err := s.cell.Starts(starts, times, entry); err != nil {
					return err
				}
			}
			visit(i, chunks.FromColumns(times, values, starts))
		}
	}
	return lost
}

// alloc returns room for n floats out of larger allocations.
func (s *SealedReader) alloc(n int) []float64 {
	if len(s.floats) < n {
		s.floats = make([]float64, max(n, 32<<10))
	}
	out := s.floats[:n:n]
	s.floats = s.floats[n:]
	return out
}

// timesOf returns the timestamps of a slice, which is not empty.
func (s *SealedReader) timesOf(at column.Slice) ([]int64, error) {
	key := readerColumn{s.reader, at.Column}
	times, ok := s.times[key]
	if !ok {
		row, err := s.rows.get(s.reader, at.Column)
		if err != nil {
			return nil, fmt.Errorf("read timestamp column %d: %w", at.Column, missing(err))
		}
		n, err := column.TimesLen(row, column.SamplesMax)
		if err != nil {
			return nil, err
		}
		times = make([]int64, n)
		if err := s.decoder.Times(times, row, 0); err != nil {
			return nil, err
		}
		if s.held > cmp.Or(s.TimesBytes, TimesBytesMax) {
			clear(s.times)
			s.held = 0
		}
		s.held += 8*n + readerColumnBytes
		s.times[key] = times
	}
	from, length := uint64(at.Offset), uint64(at.Length)
	if length == 0 || from+length > uint64(len(times)) {
		return nil, fmt.Errorf("%w: slice [%d, %d) of %d timestamps", ErrCorrupt, from, from+length, len(times))
	}
	return times[from : from+length : from+length], nil
}

// missing turns the absence of a row that others refer to into damage.
func missing(err error) error {
	if err == kv.ErrNotFound {
		return fmt.Errorf("%w: the row is missing", ErrCorrupt)
	}
	return err
}

// NextHistograms returns the first ordinal from one on that has histograms, the greatest
// number if there is none.
func (r *Reader) NextHistograms(ordinal uint32) (next uint32, err error) {
	prefix := r.key(familyHistograms)
	it, err := r.store.Scan(prefix, r.key(familyHistograms+1))
	if err != nil {
		return 0, err
	}
	defer it.Close()
	if !it.SeekGE(keyspace.AppendUint32(prefix[:len(prefix):len(prefix)], ordinal)) {
		return math.MaxUint32, it.Err()
	}
	return binary.BigEndian.Uint32(it.Key()[len(prefix):]), nil
}

// Histograms calls visit with the chunk rows of each ordinal that has histograms
// in the slices of the range, as chunks.DecodeList reads them: timestamps that are
// stored elsewhere are in the rows. Ordinals must ascend; a row is valid until
// visit returns.
func (s *SealedReader) Histograms(r *Reader, ordinals []uint32, wanted Range, visit func(i int, row []byte) error) error {
	s.use(r)
	prefix := r.key(familyHistograms)
	rows, err := r.store.Scan(prefix, r.key(familyHistograms+1))
	if err != nil {
		return err
	}
	defer rows.Close()
	it := &leaps{Iterator: rows}
	plan := r.generation.Flushes[0].Sealed.Slices
	first, last := uint16(plan.of(wanted.Min)), uint16(plan.of(wanted.Max))
	valid := it.SeekGE(prefix)
	for i, ordinal := range ordinals {
		if !valid {
			break
		}
		from := keyspace.AppendUint16(keyspace.AppendUint32(prefix[:len(prefix):len(prefix)], ordinal), first)
		if string(it.Key()) < string(from) {
			valid = it.SeekGE(from)
		}
		for ; valid && binary.BigEndian.Uint32(it.Key()[len(prefix):]) == ordinal; valid = it.Next() {
			if binary.BigEndian.Uint16(it.Key()[len(prefix)+4:]) > last {
				break
			}
			row := it.Value()
			if row == nil {
				return it.Err()
			}
			inline, err := chunks.InlineTimes(s.row[:0], row, r.generation.ID.Start, s.timesOf)
			if IsDamage(err) {
				if it.lost == nil {
					it.lost = err
				}
				continue
			}
			if err != nil {
				return err
			}
			if len(inline) > len(row) {
				s.row = inline // its own memory
			}
			if err := wanted.Charge(int64(len(inline))); err != nil {
				return err
			}
			if err := visit(i, inline); err != nil {
				return err
			}
		}
	}
	return it.Err()
}

// key returns the generation's prefix with a family and parts of a key.
func (r *Reader) key(family byte, parts ...uint32) []byte {
	key := make([]byte, 0, len(r.prefix)+1+4*len(parts))
	key = append(append(key, r.prefix...), family)
	for _, p := range parts {
		key = keyspace.AppendUint32(key, p)
	}
	return key
}
