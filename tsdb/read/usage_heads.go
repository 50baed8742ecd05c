package read

import (
	"context"
	"math"
	"slices"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/head"
)

// headSum adds up the heads of a series' chunks.
type headSum struct {
	block.Weight
	covered head.Span
	unsure  bool // the heads do not tell the weight
}

// include adds a chunk whose samples span x.
func (s *headSum) include(x, within head.Span, w block.Weight) {
	if w.Samples == 0 || x.Max < within.Min || x.Min > within.Max {
		return
	}
	crosses := x.Min < within.Min || x.Max > within.Max
	overlaps := x.Min <= s.covered.Max && x.Max >= s.covered.Min
	s.unsure = s.unsure || crosses || overlaps
	s.covered = head.Span{Min: min(s.covered.Min, x.Min), Max: max(s.covered.Max, x.Max)}
	s.Samples += w.Samples
	s.Bytes += w.Bytes
}

// measure sets entries and sums to some series that a part owns. It counts no bytes for labels in memory.
// The heads of chunks serve a series whose chunks are disjoint and cross no end of the range.
func (c *pairCount) measure(ctx context.Context, part *joinPart, numbers []uint32) error {
	c.entries = c.entriesOf(part, numbers, c.entries)
	c.sums = slices.Grow(c.sums[:0], len(numbers))[:len(numbers)]
	for i := range c.sums {
		c.sums[i] = headSum{covered: head.Span{Min: math.MaxInt64, Max: math.MinInt64}}
	}
	for reader := range c.q.readers {
		c.sumStored(reader)
	}
	c.sumMemory()
	c.unsure = c.unsure[:0]
	for i := range c.sums {
		if c.sums[i].unsure {
			c.unsure = append(c.unsure, c.entries[i])
		}
	}
	c.reader.turnTo(c.unsure)
	for i, next := 0, 0; next < len(c.unsure); i++ {
		if !c.sums[i].unsure {
			continue
		}
		use, err := c.usageOf(ctx, next)
		if err != nil {
			return err
		}
		c.sums[i].Weight = block.Weight{Samples: use.Samples, Bytes: use.DiskBytes}
		next++
	}
	return ctx.Err()
}

// sumStored adds what the entries have in a generation. After an error it leaves them to usageOf, which reports it.
func (c *pairCount) sumStored(reader int) {
	c.reader.placesOf(reader, c.entries)
	var complete bool
	switch {
	case len(c.reader.places) == 0:
	case c.q.readers[reader].Sealed():
		complete = c.sumCells(reader)
	default:
		complete = c.sumFlushes(reader)
	}
	for _, p := range c.reader.places {
		sum := &c.sums[p.entry]
		sum.Bytes += c.source.overheads[reader].IndexPerSeries
		sum.unsure = sum.unsure || !complete
	}
}

// sumCells adds the sealed floats of the reader's places.
func (c *pairCount) sumCells(reader int) (complete bool) {
	cursor, within := c.floatCursor(reader, c.reader.ordinals), head.Span{Min: c.q.mint, Max: c.q.maxt}
	visit := func(i int, span head.Span, w block.Weight) { c.sums[c.reader.places[i].entry].include(span, within, w) }
	return cursor != nil && cursor.WeighRuns(c.reader.ordinals, c.source.overheads[reader], visit) == nil
}

// sumFlushes adds the flushed chunks of the reader's places.
func (c *pairCount) sumFlushes(reader int) (complete bool) {
	g, places := &c.q.readers[reader], c.reader.places
	overhead, within := c.source.overheads[reader], head.Span{Min: c.q.mint, Max: c.q.maxt}
	var chunk chunks.Chunk
	visit := func(i int, row []byte) (err error) {
		for len(row) > 0 {
			if row, err = chunk.Cut(row, g.held.ID.Start, 0, 0); err != nil {
				return err
			}
			w := block.Weight{Samples: int64(chunk.Count), Bytes: float64(len(chunk.Data)) * (1 - overhead.Saved)}
			c.sums[places[i].entry].include(head.Span{Min: chunk.MinTime, Max: chunk.MaxTime}, within, w)
		}
		return nil
	}
	for _, f := range g.flushes {
		if f.MinTime > within.Max || f.MaxTime < within.Min {
			continue
		}
		g.held.RowsRead.Add(uint64(len(places)))
		if g.Chunks(f.Flush, c.reader.ordinals, visit) != nil {
			return false
		}
	}
	return true
}

// sumMemory adds what the entries have in memory.
func (c *pairCount) sumMemory() {
	within := head.Span{Min: c.q.mint, Max: c.q.maxt}
	for i := range c.entries {
		if i%head.WarmMax == 0 {
			c.reader.warmMemory(c.entries[i:min(i+head.WarmMax, len(c.entries))])
		}
		ref, sum := c.entries[i].ref, &c.sums[i]
		if ref == 0 {
			continue
		}
		for _, epoch := range c.reader.set.epochs {
			x, complete := epoch.Extent(ref)
			sum.include(x.Span, within, block.Weight{Samples: int64(x.Samples), Bytes: float64(x.Bytes)})
			sum.unsure = sum.unsure || !complete
		}
	}
}
