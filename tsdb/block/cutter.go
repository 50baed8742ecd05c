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
	// aheadSamplesMax bounds the decoded samples that a flush keeps for later partitions: 32 MiB.
	aheadSamplesMax = 2 << 20
	// aheadOverhead is what a series takes besides, in samples.
	aheadOverhead = 24
)

// cutter takes the parts of one epoch's series that lie in a window. Windows ascend.
type cutter struct {
	list    []chunks.Chunk
	samples []chunks.Sample
	series  head.Series
	buffer  []byte
	open    floatColumns // of the series cut last, if its open chunk was decoded

	// ahead spares a series of many partitions the decoding of its open chunk for each of them.
	ahead map[index.Ref]*seriesAhead
	held  int // samples in ahead
}

type floatColumns struct {
	times  []int64
	values []float64
}

// seriesAhead is a series with the next samples of its open chunk.
type seriesAhead struct {
	head.Series
	floatColumns
	until int64 // the first timestamp that is not kept
}

// cut returns the chunks of a series in the flush's window, and all its exemplars.
func (c *cutter) cut(f *Flush, ref index.Ref) (list []chunks.Chunk, exemplars []head.Exemplar, conflicts int, err error) {
	start, end := f.ID.Start, f.ID.Start+f.Width
	if a := c.ahead[ref]; a != nil {
		if end > a.times[len(a.times)-1] {
			delete(c.ahead, ref)
			c.held -= len(a.times) + aheadOverhead
		}
		if end <= a.until {
			list, conflicts, err = c.join(&a.Series, a.floatColumns, start, end)
			return list, a.Exemplars, conflicts, err
		}
	}
	if !f.Epoch.One(ref, &c.series, &c.buffer) {
		return nil, nil, 0, nil
	}
	list, conflicts, err = c.window(&c.series, start, end)
	if err == nil && len(c.open.times) > 0 {
		c.keepAhead(f)
	}
	return list, c.series.Exemplars, conflicts, err
}

// keepAhead keeps the series's share of the samples behind the window, if they reach beyond the next one.
func (c *cutter) keepAhead(f *Flush) {
	times, end := c.open.times, f.ID.Start+f.Width
	from, _ := slices.BinarySearch(times, end)
	room := min(aheadSamplesMax/len(f.Members), aheadSamplesMax-c.held) - aheadOverhead
	to := min(len(times), from+room)
	if to <= from || times[to-1] < end+f.Width {
		return
	}
	a := &seriesAhead{c.series, floatColumns{slices.Clone(times[from:to]), slices.Clone(c.open.values[from:to])}, math.MaxInt64}
	if to < len(times) {
		a.until = times[to]
	}
	if c.ahead == nil {
		c.ahead = map[index.Ref]*seriesAhead{}
	}
	c.ahead[a.Ref] = a
	c.held += len(a.times) + aheadOverhead
}

// window returns the chunks of s in [start, end). The open chunk is passed on as
// it is when it lies inside, has no start timestamp, and nothing else lies between its ends.
func (c *cutter) window(s *head.Series, start, end int64) (list []chunks.Chunk, conflicts int, err error) {
	inside := samplesIn(s.Extra, start, end)
	open := s.Open
	if open.Count > 0 && (open.MaxTime < start || open.MinTime >= end) {
		open.Count = 0
	}
	whole := open.MinTime >= start && open.MaxTime < end
	apart := len(inside) == 0 || inside[len(inside)-1].Time < open.MinTime || inside[0].Time > open.MaxTime
	c.list = c.list[:0]
	c.open.times = c.open.times[:0]
	if open.Count == 0 || whole && apart && s.Start == 0 {
		if open.Count > 0 {
			c.list = append(c.list, open)
		}
		c.list, err = chunks.Encode(c.list, inside)
		return c.list, 0, err
	}
	c.open.times, c.open.values, err = chunks.DecodeFloats(c.open.times, c.open.values[:0], open.Data, open.Count)
	if err != nil {
		return nil, 0, err
	}
	return c.join(s, c.open, start, end)
}

// join encodes the samples of s in [start, end). Open has those of its open chunk.
func (c *cutter) join(s *head.Series, open floatColumns, start, end int64) (list []chunks.Chunk, conflicts int, err error) {
	c.samples = c.samples[:0]
	for i, _ := slices.BinarySearch(open.times, start); i < len(open.times) && open.times[i] < end; i++ {
		c.samples = append(c.samples, chunks.Sample{Time: open.times[i], Start: s.Start, Bits: math.Float64bits(open.values[i])})
	}
	c.samples, conflicts = chunks.SortAndJoin(append(c.samples, samplesIn(s.Extra, start, end)...))
	c.list, err = chunks.Encode(c.list[:0], c.samples)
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
