package exec

import (
	"cmp"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/chunks"
)

// histograms appends the histograms of a series to dst, stale markers too. Where
// only counts and sums are wanted they have no buckets: then what is known of resets
// is found out here, as Prometheus's engine does, which knows nothing of samples that
// lie between two windows and compares none with those before such a gap.
func (s *selection) histograms(dst []promql.HPoint, c *chunks.Columns, at looks) ([]promql.HPoint, error) {
	var gaps []int64
	if s.vs.SkipHistogramBuckets && len(c.Histograms) > 0 {
		gaps = at.gaps(c)
	}
	var last *histogram.FloatHistogram
	for _, sample := range c.Histograms {
		h, err := sample.FloatHistogram()
		if err != nil {
			return dst, err
		}
		for len(gaps) > 0 && sample.Time >= gaps[0] {
			last, gaps = nil, gaps[1:]
		}
		if s.vs.SkipHistogramBuckets {
			whole := h
			h = &histogram.FloatHistogram{CounterResetHint: whole.CounterResetHint, Schema: whole.Schema, Count: whole.Count, Sum: whole.Sum}
			if !value.IsStaleNaN(h.Sum) {
				if last != nil && h.CounterResetHint == histogram.UnknownCounterReset {
					h.CounterResetHint = histogram.NotCounterReset
					if whole.DetectReset(last) {
						h.CounterResetHint = histogram.CounterReset
					}
				}
				last = whole
				last.CounterResetHint = h.CounterResetHint
			}
		}
		dst = append(dst, promql.HPoint{T: sample.Time, H: h})
	}
	return dst, nil
}

// gaps returns the starts of windows to which Prometheus's engine goes without a look
// at the samples before: those that begin after the first sample at or after the end of
// the window before.
func (l looks) gaps(c *chunks.Columns) (starts []int64) {
	seen := int64(math.MinInt64)
	// Windows before the first sample and after the last histogram make no gap between histograms.
	own := l.touching(firstFrom(c, math.MinInt64), c.Histograms[len(c.Histograms)-1].Time+1)
	for i := own.from; i < own.to; i++ {
		end := l.end(i)
		if from := end - l.span; from > seen {
			starts = append(starts, from)
			seen = firstFrom(c, from)
		}
		if seen < end {
			seen = firstFrom(c, end)
		}
	}
	return starts
}

// firstFrom returns the time of the first sample of any kind at or after t, and the end
// of time if there is none.
func firstFrom(c *chunks.Columns, t int64) int64 {
	first := int64(math.MaxInt64)
	if i, _ := slices.BinarySearch(c.Times, t); i < len(c.Times) {
		first = c.Times[i]
	}
	i, _ := slices.BinarySearchFunc(c.Histograms, t, func(s chunks.Sample, t int64) int { return cmp.Compare(s.Time, t) })
	if i < len(c.Histograms) {
		first = min(first, c.Histograms[i].Time)
	}
	return first
}
