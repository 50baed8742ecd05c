package merge

import (
	"cmp"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
)

// joiner joins the versions that parts have of one series.
type joiner struct {
	out     chunks.Columns
	cursors []cursor
}

// join returns the samples of all versions, which are valid until the next call.
func (j *joiner) join(versions []*chunks.Columns) (*chunks.Columns, error) {
	if len(versions) == 1 {
		return versions[0], nil
	}
	j.out.Reset()
	if !j.concatenate(versions) {
		if err := j.interleave(versions); err != nil {
			return nil, err
		}
	}
	j.out.Rhythm = column.RhythmOf(j.out.Times)
	return &j.out, nil
}

// concatenate handles the common case: plain floats, of which each version follows another.
func (j *joiner) concatenate(versions []*chunks.Columns) bool {
	if slices.ContainsFunc(versions, func(c *chunks.Columns) bool { return len(c.Histograms)+len(c.Starts) > 0 }) {
		return false
	}
	slices.SortFunc(versions, func(a, b *chunks.Columns) int { return cmp.Compare(a.Times[0], b.Times[0]) })
	for k, c := range versions[1:] {
		if before := versions[k].Times; c.Times[0] <= before[len(before)-1] {
			return false
		}
	}
	for _, c := range versions {
		j.out.Times = append(j.out.Times, c.Times...)
		j.out.Values = append(j.out.Values, c.Values...)
	}
	return true
}

// interleave takes the greatest version of each timestamp. A histogram keeps its counter reset hint
// only if it follows the sample that it followed in its own part.
func (j *joiner) interleave(versions []*chunks.Columns) error {
	j.cursors = j.cursors[:0]
	starts := false
	for _, c := range versions {
		j.cursors = append(j.cursors, cursor{of: c})
		starts = starts || len(c.Starts) > 0
	}
	var previous chunks.Sample
	for first := true; ; first = false {
		s, before, found := j.next()
		if !found {
			return nil
		}
		if s.Histogram == nil {
			j.out.Times = append(j.out.Times, s.Time)
			j.out.Values = append(j.out.Values, math.Float64frombits(s.Bits))
			if starts {
				j.out.Starts = append(j.out.Starts, s.Start)
			}
			previous = s
			continue
		}
		follows := first || before.Histogram != nil && before.Time == previous.Time && before.Compare(previous) == 0
		previous = s
		if !follows {
			var err error
			if s.Histogram, err = withoutHint(s.Histogram); err != nil {
				return err
			}
		}
		j.out.Histograms = append(j.out.Histograms, s)
	}
}

// next moves past the least timestamp. It returns its sample, and the one before in the same part.
func (j *joiner) next() (best, before chunks.Sample, found bool) {
	for k := range j.cursors {
		c := &j.cursors[k]
		if s, ok := c.peek(); ok && (!found || s.Time < best.Time || s.Time == best.Time && s.Compare(best) > 0) {
			best, before, found = s, c.last, true
		}
	}
	for k := range j.cursors {
		if s, ok := j.cursors[k].peek(); ok && s.Time == best.Time {
			j.cursors[k].pass(s)
		}
	}
	return best, before, found
}

// cursor walks the floats and histograms of a series in order of time.
type cursor struct {
	of               *chunks.Columns
	float, histogram int // the next ones
	last             chunks.Sample
}

func (c *cursor) peek() (s chunks.Sample, ok bool) {
	times, histograms := c.of.Times, c.of.Histograms
	switch {
	case c.histogram < len(histograms) && (c.float == len(times) || histograms[c.histogram].Time < times[c.float]):
		return histograms[c.histogram], true
	case c.float == len(times):
		return s, false
	}
	s = chunks.FloatSample(times[c.float], c.of.Values[c.float])
	if len(c.of.Starts) > 0 {
		s.Start = c.of.Starts[c.float]
	}
	return s, true
}

// pass moves past s, which peek has returned.
func (c *cursor) pass(s chunks.Sample) {
	c.last = s
	if s.Histogram == nil {
		c.float++
	} else {
		c.histogram++
	}
}

// withoutHint returns a histogram's record that leaves it to the reader to detect a counter reset.
func withoutHint(record []byte) ([]byte, error) {
	h, fh, err := chunks.DecodeHistogram(record)
	switch {
	case err != nil:
		return nil, err
	case h != nil && h.CounterResetHint != histogram.GaugeType:
		h.CounterResetHint = histogram.UnknownCounterReset
		return chunks.AppendHistogram(nil, h), nil
	case fh != nil && fh.CounterResetHint != histogram.GaugeType:
		fh.CounterResetHint = histogram.UnknownCounterReset
		return chunks.AppendFloatHistogram(nil, fh), nil
	}
	return record, nil
}
