package block

import (
	"cmp"
	"math"
	"slices"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/tsdb/head"
)

const (
	// cursorsMax bounds the cursors that a flush keeps for later partitions: about 32 MiB.
	cursorsMax = 1 << 18
	// cursorSamplesMin is how many samples a cursor has to spare. Fewer are skipped again.
	cursorSamplesMin = 32
)

// cutter takes the parts of one epoch's series that lie in a window. Windows ascend.
type cutter struct {
	list    []chunks.Chunk
	samples []chunks.Sample
	series  head.Series
	buffer  []byte
	times   []int64
	values  []float64
	starts  []int64
	encoder chunks.StartEncoder

	// cursors spare a series of many partitions a walk from its beginning for each of them.
	cursors map[index.Ref]head.Cursor
}

// cut returns the chunks of a series in the flush's window, and all its exemplars.
func (c *cutter) cut(f *Flush, ref index.Ref) (list []chunks.Chunk, exemplars []head.Exemplar, conflicts int, err error) {
	start, end := f.ID.Start, f.ID.Start+f.Width
	cursor := c.cursors[ref]
	delete(c.cursors, ref)
	c.series.Ref = ref
	later, err := f.Epoch.Cut(&c.series, &cursor, start, end, &c.buffer)
	if err != nil {
		return nil, nil, 0, err
	}
	if later && cursor.Passed() >= cursorSamplesMin && len(c.cursors) < cursorsMax {
		if c.cursors == nil {
			c.cursors = map[index.Ref]head.Cursor{}
		}
		c.cursors[ref] = cursor
	}
	list, conflicts, err = c.join(&c.series, samplesIn(c.series.Extra, start, end))
	return list, c.series.Exemplars, conflicts, err
}

// join returns the chunks of the open chunk of s and of other samples. The open chunk is passed on as
// it is when it has no start timestamp, and nothing else lies between its ends.
func (c *cutter) join(s *head.Series, others []chunks.Sample) (list []chunks.Chunk, conflicts int, err error) {
	open := &s.Open
	apart := len(others) == 0 || others[len(others)-1].Time < open.MinTime || others[0].Time > open.MaxTime
	c.list = c.list[:0]
	if open.Count == 0 || apart && s.Starts.None() {
		if open.Count > 0 {
			c.list = append(c.list, *open)
		}
		c.list, err = chunks.Encode(c.list, others)
		return c.list, 0, err
	}
	c.times, c.values, err = chunks.DecodeFloats(c.times[:0], c.values[:0], open.Data, open.Count)
	if err != nil {
		return nil, 0, err
	}
	if start, shared := s.Starts.Shared(); shared && len(others) == 0 {
		c.list = c.encoder.Encode(c.list, c.times, c.values, start)
		return c.list, 0, nil
	}
	c.starts = s.Starts.AppendFor(c.starts[:0], c.times)
	c.samples = c.samples[:0]
	for i, t := range c.times {
		c.samples = append(c.samples, chunks.Sample{Time: t, Start: c.starts[i], Bits: math.Float64bits(c.values[i])})
	}
	c.samples, conflicts = chunks.SortAndJoin(append(c.samples, others...))
	c.list, err = chunks.Encode(c.list, c.samples)
	return c.list, conflicts, err
}

// samplesIn returns the part of ascending samples that lies in [start, end).
func samplesIn(samples []chunks.Sample, start, end int64) []chunks.Sample {
	if len(samples) == 0 {
		return nil
	}
	byTime := func(s chunks.Sample, t int64) int { return cmp.Compare(s.Time, t) }
	from, _ := slices.BinarySearchFunc(samples, start, byTime)
	to, _ := slices.BinarySearchFunc(samples, end, byTime)
	return samples[from:to]
}
