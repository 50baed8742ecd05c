package chunks

import (
	"math"
	"slices"

	"github.com/varve-db/varve/chunks/column"
)

// Columns are the samples of one series, decoded: floats as columns, histograms
// as samples, each ascending in time and joined. No timestamp is in both.
type Columns struct {
	Times  []int64
	Rhythm column.Rhythm // of Times
	// Alike is the same number for all series with the same Times, or 0 where that is
	// not known.
	Alike  uint64
	Values []float64
	// Known is what is known of Values without a look at them.
	Known column.Facts
	// Starts is as long as Times, or empty if no float has a start timestamp.
	Starts     []int64
	Histograms []Sample
	// Counters, if they are not nil, have all samples but stale markers, in place of the
	// fields above. A reader gives them only to those who ask for them.
	Counters *Counters

	// Conflicts counts the timestamps at which different versions met.
	Conflicts int

	merged []Sample
}

// Reset empties c and keeps its memory.
func (c *Columns) Reset() {
	c.Times, c.Values, c.Starts, c.Histograms = c.Times[:0], c.Values[:0], c.Starts[:0], c.Histograms[:0]
	c.Rhythm, c.Alike, c.Known, c.Conflicts = column.Rhythm{}, 0, column.Facts{}, 0
	c.Counters = nil
}

// Within returns the range of the floats with times in [mint, maxt].
func (c *Columns) Within(mint, maxt int64) (from, to int) {
	if mint > math.MinInt64 {
		from = c.Rhythm.UpTo(mint-1, c.Times)
	}
	return from, max(from, c.Rhythm.UpTo(maxt, c.Times))
}

// Load sets c to the samples of the chunks, which may be in any order and
// overlap. The slice is sorted in place.
func (c *Columns) Load(list []Chunk) error {
	c.Reset()
	if !slices.IsSortedFunc(list, compareChunks) {
		slices.SortStableFunc(list, compareChunks)
	}
	for len(list) > 0 {
		n, end := 1, list[0].MaxTime
		for n < len(list) && list[n].MinTime <= end {
			end = max(end, list[n].MaxTime)
			n++
		}
		if err := c.add(list[:n]); err != nil {
			return err
		}
		list = list[n:]
	}
	return nil
}

// add appends a group of chunks that overlap each other and nothing else.
func (c *Columns) add(group []Chunk) (err error) {
	if len(group) == 1 && group[0].IsPlainFloats() {
		before := len(c.Times)
		c.Times, c.Values, err = group[0].AppendFloats(c.Times, c.Values)
		if err == nil && (len(c.Starts) > 0 || group[0].HasStarts()) {
			c.padStarts(before)
			c.Starts = slices.Grow(c.Starts, len(c.Times)-before)[:len(c.Times)]
			group[0].FillStarts(c.Starts[before:])
		}
		return err
	}
	var conflicts int
	if c.merged, conflicts, err = join(c.merged, group); err != nil {
		return err
	}
	c.Conflicts += conflicts
	for _, s := range c.merged {
		if s.Histogram == nil {
			c.addFloat(s.Time, floatOf(s.Bits), s.Start)
		} else {
			c.Histograms = append(c.Histograms, s)
		}
	}
	return nil
}

// padStarts fills Starts with zeros up to n.
func (c *Columns) padStarts(n int) {
	for len(c.Starts) < n {
		c.Starts = append(c.Starts, 0)
	}
}

// Len returns the number of samples.
func (c *Columns) Len() int { return len(c.Times) + len(c.Histograms) }

// IsPlainFloats reports whether c holds floats that decode into columns.
func (c *Chunk) IsPlainFloats() bool {
	return c.Encoding == EncFloat || c.Encoding == EncColumns || c.hasOneStart()
}

// AppendFloats appends the samples of a chunk of plain floats.
func (c *Chunk) AppendFloats(times []int64, values []float64) ([]int64, []float64, error) {
	switch c.Encoding {
	case EncColumns:
		return append(times, c.Times...), append(values, c.Values...), nil
	case EncFloat:
		return DecodeFloats(times, values, c.Data, c.Count)
	}
	allTimes := slices.Grow(times, c.Count)[:len(times)+c.Count]
	allValues := slices.Grow(values, c.Count)[:len(values)+c.Count]
	if !decodeXOR2(allTimes[len(times):], allValues[len(values):], c.Data) {
		return times, values, corrupt(*c, errXOR2)
	}
	return allTimes, allValues, nil
}

// HasStarts reports whether a chunk of plain floats has start timestamps.
func (c *Chunk) HasStarts() bool { return len(c.Starts) > 0 || c.hasOneStart() }

// FillStarts sets dst to the start timestamps of a chunk that AppendFloats has decoded.
func (c *Chunk) FillStarts(dst []int64) {
	if !c.hasOneStart() {
		n := copy(dst, c.Starts)
		clear(dst[n:])
		return
	}
	first, _, _ := firstOfXOR2(c.Data)
	for i := range dst {
		dst[i] = first.Start
	}
}

// FromColumns returns a chunk of decoded floats, which are not copied; starts
// may be empty.
func FromColumns(times []int64, values []float64, starts []int64) Chunk {
	return Chunk{
		Encoding: EncColumns, Count: len(times), MinTime: times[0], MaxTime: times[len(times)-1],
		Times: times, Values: values, Starts: starts,
	}
}
