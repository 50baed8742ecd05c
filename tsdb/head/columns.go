package head

import (
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/index"
)

// Span is the times that are wanted, both inclusive.
type Span struct{ Min, Max int64 }

// Scratch is memory that a reader lends to AppendChunks; the zero value is ready.
// Reset makes it available again.
type Scratch struct {
	// Records lets AppendChunks give histograms as a chunk of chunks.EncRecords, which saves
	// encoding them. GaveRecords says that it has done so since Reset.
	Records, GaveRecords bool

	bytes  []byte // of open chunks and records
	times  []int64
	values []float64
	starts []int64
}

// Reset ends the use of the chunks read so far.
func (s *Scratch) Reset() {
	s.bytes, s.times, s.values, s.starts = s.bytes[:0], s.times[:0], s.values[:0], s.starts[:0]
	s.GaveRecords = false
}

// AppendChunks is Chunks in the memory of scratch, with the floats among the extra
// samples as columns.
func (e *Epoch) AppendChunks(ref index.Ref, span Span, number int, scratch *Scratch, list []chunks.Chunk) ([]chunks.Chunk, error) {
	s := e.stripeAt(int(ref/index.PageRefs), false)
	if s == nil {
		return list, nil
	}
	position := uint32(ref % index.PageRefs)
	s.mu.Lock()
	if c := &s.open[position]; c.overlaps(span.Min, span.Max) {
		chunk, err := s.openAt(e, position, span, scratch)
		if err != nil {
			s.mu.Unlock()
			return list, err
		}
		list = append(list, chunk.WithList(number, 0))
	}
	x := s.extra[position]
	if x == nil || len(x.samples) == 0 {
		s.mu.Unlock()
		return list, nil
	}
	samples := x.joined(e)
	if samples[0].Time > span.Max || samples[len(samples)-1].Time < span.Min {
		s.mu.Unlock()
		return list, nil
	}
	if floats, ok := scratch.floats(samples); ok {
		s.mu.Unlock()
		return append(list, floats.WithList(number+1, 0)), nil
	}
	if scratch.Records {
		if list, ok := scratch.appendRecords(list, samples, span); ok {
			s.mu.Unlock()
			return list, nil
		}
	}
	samples = slices.Clone(samples)
	s.mu.Unlock()
	encoded, err := chunks.Encode(nil, samples)
	for i, c := range encoded {
		list = append(list, c.WithList(number+1, i))
	}
	return list, err
}

// openAt copies what the open chunk at a position has in span to scratch. The float encoding has no
// start timestamps, so samples with one come as columns. The caller holds mu.
func (s *stripe) openAt(e *Epoch, position uint32, span Span, scratch *Scratch) (chunk chunks.Chunk, err error) {
	chunk, scratch.bytes, err = s.open[position].copy(&e.pages, span, scratch.bytes)
	starts := s.startsOf(position)
	if err != nil || starts.None() {
		return chunk, err
	}
	return scratch.started(chunk, starts)
}

// started returns a chunk of floats as columns, with their start timestamps.
func (s *Scratch) started(c chunks.Chunk, starts Starts) (chunks.Chunk, error) {
	at, from := len(s.times), len(s.starts)
	times, values, err := chunks.DecodeFloats(s.times, s.values, c.Data, c.Count)
	if err != nil {
		return chunks.Chunk{}, fmt.Errorf("read open chunk: %w", err)
	}
	s.times, s.values = times, values
	s.starts = starts.AppendFor(slices.Grow(s.starts, c.Count), times[at:])
	return chunks.FromColumns(slices.Clip(times[at:]), slices.Clip(values[at:]), slices.Clip(s.starts[from:])), nil
}

// appendRecords appends a chunk of the samples in span, if they are all histograms.
func (s *Scratch) appendRecords(list []chunks.Chunk, samples []chunks.Sample, span Span) ([]chunks.Chunk, bool) {
	samples = samples[sort.Search(len(samples), func(i int) bool { return samples[i].Time >= span.Min }):]
	samples = samples[:sort.Search(len(samples), func(i int) bool { return samples[i].Time > span.Max })]
	if len(samples) == 0 {
		s.GaveRecords = true // the chunks that are left out may overlap others
		return list, true
	}
	chunk, bytes, ok := chunks.FromRecords(s.bytes, samples)
	if !ok {
		return list, false
	}
	s.bytes, s.GaveRecords = bytes, true
	return append(list, chunk), true
}

// floats returns samples as columns, if there is no histogram among them.
func (s *Scratch) floats(samples []chunks.Sample) (chunks.Chunk, bool) {
	at, from, started := len(s.times), len(s.starts), false
	for i := range samples {
		x := &samples[i]
		if x.Histogram != nil {
			s.times, s.values, s.starts = s.times[:at], s.values[:at], s.starts[:from]
			return chunks.Chunk{}, false
		}
		started = started || x.Start != 0
		s.times, s.values = append(s.times, x.Time), append(s.values, math.Float64frombits(x.Bits))
		s.starts = append(s.starts, x.Start)
	}
	end := len(s.times)
	starts := s.starts[from:len(s.starts):len(s.starts)]
	if !started {
		starts = nil
	}
	return chunks.FromColumns(s.times[at:end:end], s.values[at:end:end], starts), true
}
