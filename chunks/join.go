package chunks

import (
	"cmp"
	"slices"

	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/series"
)

// Compare orders two samples of one timestamp by the join rule.
func (s Sample) Compare(o Sample) int {
	switch {
	case s.Histogram == nil && o.Histogram == nil:
		if c := series.CompareFloat(s.Bits, o.Bits); c != 0 {
			return c
		}
	case s.Histogram == nil:
		return -1
	case o.Histogram == nil:
		return 1
	default:
		if c := CompareHistograms(s.Histogram, o.Histogram); c != 0 {
			return c
		}
	}
	return cmp.Compare(s.Start, o.Start)
}

// SortAndJoin sorts samples by time and joins those of one timestamp, in place.
// conflicts counts the timestamps at which different versions met.
func SortAndJoin(samples []Sample) (joined []Sample, conflicts int) {
	if !slices.IsSortedFunc(samples, compareTimes) {
		slices.SortStableFunc(samples, compareTimes)
	}
	out := samples[:0]
	for _, s := range samples {
		if len(out) == 0 || out[len(out)-1].Time != s.Time {
			out = append(out, s)
			continue
		}
		last := &out[len(out)-1]
		if c := last.Compare(s); c != 0 {
			conflicts++
			if c < 0 {
				*last = s
			}
		}
	}
	return out, conflicts
}

func compareTimes(a, b Sample) int { return cmp.Compare(a.Time, b.Time) }

// join returns the samples of chunks that may overlap, ascending in time and joined, in
// the memory of scratch. It is for all who read such chunks, so that they find the same:
// which version of a sample counts, and what is known of counter resets. conflicts counts
// the timestamps at which different versions met.
func join(scratch []Sample, list []Chunk) (joined []Sample, conflicts int, err error) {
	joined = scratch[:0]
	for i, c := range list {
		if joined, err = appendSamples(joined, c, i); err != nil {
			return joined, 0, err
		}
	}
	joined, conflicts = SortAndJoin(joined)
	if len(list) == 1 {
		return joined, conflicts, nil
	}
	for i := range joined {
		if s := &joined[i]; s.Histogram != nil && (i == 0 || !s.followsIn(&joined[i-1])) {
			forgetReset(s.Histogram)
		}
	}
	return joined, conflicts, nil
}

// appendSamples appends the samples of a chunk, with records of their own; source
// identifies the chunk among those that are merged.
func appendSamples(dst []Sample, c Chunk, source int) ([]Sample, error) {
	if c.Encoding == EncFloat || c.Encoding == EncColumns {
		times, values, err := c.AppendFloats(nil, nil)
		if err != nil {
			return dst, err
		}
		for i, t := range times {
			s := Sample{Time: t, Bits: bitsOf(values[i])}
			if len(c.Starts) > 0 {
				s.Start = c.Starts[i]
			}
			dst = append(dst, s)
		}
		return dst, nil
	}
	it, err := c.iterator(nil)
	if err != nil {
		return dst, err
	}
	for index := 0; ; index++ {
		s := Sample{chunk: source, index: index}
		switch it.Next() {
		case chunkenc.ValNone:
			if err := it.Err(); err != nil {
				return dst, corrupt(c, err)
			}
			return dst, nil
		case chunkenc.ValFloat:
			t, v := it.At()
			s.Time, s.Bits = t, bitsOf(v)
		case chunkenc.ValHistogram:
			t, h := it.AtHistogram(nil)
			s.Time, s.Histogram = t, AppendHistogram(nil, h)
		case chunkenc.ValFloatHistogram:
			t, h := it.AtFloatHistogram(nil)
			s.Time, s.Histogram = t, AppendFloatHistogram(nil, h)
		}
		s.Start = it.AtST()
		dst = append(dst, s)
	}
}

// followsIn reports whether s came right after previous in its chunk.
func (s *Sample) followsIn(previous *Sample) bool {
	return previous.Histogram != nil && s.chunk == previous.chunk && s.index == previous.index+1
}
