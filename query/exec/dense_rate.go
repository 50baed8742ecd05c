package exec

import (
	"slices"
	"time"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/query/exec/window"
)

// counterWindow is the samples of a step.
type counterWindow struct {
	samples []chunks.Dense // of the series
	from    int
	last    int
	resets  []int32 // the positions in (from, last] that follow a reset
}

// fillDense is fill that leaves histograms in dense form.
func (s *overSelector) fillDense(w *Worker, i int, row *Row) error {
	if *s.reader.of(w) == nil {
		s.acceptCounters(s.readerOf(w))
	}
	if s.rangeFunction.span >= summarySpanMin {
		if done, err := s.fillSummarized(w, i, row); done || err != nil {
			return err
		}
	}
	c, err := s.readNeeded(w, i)
	if err != nil {
		return err
	}
	sc := s.scratchOf(w)
	if h := c.Counters; h != nil {
		if err := s.noteDenseResets(sc, i, h); err != nil {
			return err
		}
		return s.fillCounters(w, sc, h, row)
	}
	clean, err := s.clean(sc, &s.selection, c)
	if err != nil {
		return err
	}
	return s.row(w, sc, i, clean, row)
}

// acceptCounters lets a new reader give histograms in dense form, if fillCounters computes the
// function. Under an @ modifier the steps of Prometheus's function differ from the windows.
func (s *overSelector) acceptCounters(r Reader) {
	vs := s.selection.vs
	if counting, ok := r.(CounterReader); ok && s.looksAtEnds() && (vs.Timestamp == nil || s.Grid().Count() == 1) {
		counting.AcceptCounters(vs.SkipHistogramBuckets)
	}
}

// fillCounters is fill for rate and increase of histograms in dense form.
func (s *overSelector) fillCounters(w *Worker, sc *rangeScratch, c *chunks.Counters, row *Row) error {
	if len(c.Times) == 0 {
		return nil
	}
	w.decoded += int64(len(c.Times))
	f, b, times := s.rangeFunction, &sc.hBounds, window.Samples{Times: c.Times}
	own := f.looks().reachOfFloats(&times)
	if own.empty() {
		return nil
	}
	f.locateCounters(b, &times, own)
	out := denseRows.Get().(*denseRow)
	out.class, out.extents = c.Class, c.Extents
	if f.vs.SkipHistogramBuckets {
		out.class, out.extents = c.Class.SchemaOnly(), [2]chunks.Extent{}
	}
	if err := out.reserve(f.query.Memory, ratedSteps(b)); err != nil {
		out.release()
		return err
	}
	s.countCounters(w, sc, c, &out.class)
	seconds := 1.0
	if f.call.Func.Name == "rate" {
		seconds = (time.Duration(f.span) * time.Millisecond).Seconds()
	}
	resets, looked := c.Resets, 0
	for step, from := range b.From {
		win := counterWindow{samples: c.Samples, from: int(from), last: int(b.To[step]) - 1}
		if win.last <= win.from {
			continue
		}
		for len(resets) > 0 && resets[0] <= from {
			resets = resets[1:]
		}
		within, _ := slices.BinarySearch(resets, b.To[step])
		win.resets = resets[:within]
		looked += 64 * within // a histogram takes as long as some dozen floats
		if looked > looksMax {
			if err := ended(f.ctx); err != nil {
				return err
			}
			looked = 0
		}
		out.steps = append(out.steps, int32(step))
		out.points = append(out.points, win.totals())
		d := &out.points[len(out.points)-1]
		factor := win.growth(c.Times, b.Ref(step)-f.span, b.Ref(step), d.Count) / seconds
		if f.dialect != nil {
			factor = f.dialectFactor(c.Times[win.from], c.Times[win.last])
		}
		d.Count, d.Sum, d.Zero = d.Count*factor, d.Sum*factor, d.Zero*factor
		for k, all := range out.extents {
			if all.Len() > 0 {
				d.Sides[k] = win.side(k, all, factor, &out.slab)
			}
		}
	}
	*row = w.Stretch(own.from, own.to)
	if len(out.steps) == 0 {
		out.release()
		return nil
	}
	row.dense = out
	return nil
}

// ratedSteps returns how many steps have the two samples that a rate needs.
func ratedSteps(b *window.Bounds) (n int) {
	for step, from := range b.From {
		if b.To[step]-from > 1 {
			n++
		}
	}
	return n
}

// base returns what is taken from the last sample, and the resets for which the sample before
// is added. A first sample before a reset plays no part.
func (w *counterWindow) base() (first *chunks.Dense, resets []int32) {
	if len(w.resets) > 0 && int(w.resets[0]) == w.from+1 {
		return &noObservations, w.resets[1:]
	}
	return &w.samples[w.from], w.resets
}

var noObservations chunks.Dense

// totals returns by how much the count, the sum and the zero bucket grew.
func (w *counterWindow) totals() chunks.Dense {
	last := &w.samples[w.last]
	first, resets := w.base()
	d := chunks.Dense{Count: last.Count - first.Count, Sum: last.Sum - first.Sum, Zero: last.Zero - first.Zero}
	for _, at := range resets {
		before := &w.samples[at-1]
		d.Count += before.Count
		d.Sum += before.Sum
		d.Zero += before.Zero
	}
	return d
}

// side returns by how much the buckets of a side grew, times factor. all has the buckets of
// all samples.
func (w *counterWindow) side(k int, all chunks.Extent, factor float64, slab *chunks.Slab) chunks.Side {
	base, resets := w.base()
	last, first := w.samples[w.last].Sides[k], base.Sides[k]
	if len(resets) == 0 && last.Extent() == first.Extent() {
		counts := slab.Take(len(last.Counts))
		from, to := first.Counts[:len(counts)], last.Counts[:len(counts)]
		for i := range counts {
			counts[i] = (to[i] - from[i]) * factor
		}
		return chunks.Side{First: last.First, Counts: counts}
	}
	out := chunks.Side{First: all.First, Counts: slab.Take(all.Len())}
	clear(out.Counts)
	copy(out.Shared(last))
	counts, taken := out.Shared(first)
	for i, v := range taken {
		counts[i] -= v
	}
	for _, at := range resets {
		counts, added := out.Shared(w.samples[at-1].Sides[k])
		for i, v := range added {
			counts[i] += v
		}
	}
	for i := range out.Counts {
		out.Counts[i] *= factor
	}
	return out
}

// growth returns by what the change within the window (opens, closes] grows when it is
// extended to the window's ends, as in Prometheus's extrapolatedRate. The count grew by increase.
func (w *counterWindow) growth(times []int64, opens, closes int64, increase float64) float64 {
	first, last := times[w.from], times[w.last]
	start, end, interval := float64(first-opens)/1000, float64(closes-last)/1000, float64(last-first)/1000
	typical := interval / float64(w.last-w.from)
	limit := typical * 1.1
	if start >= limit {
		start = typical / 2
	}
	if end >= limit {
		end = typical / 2
	}
	if increase > 0 { // the count was not below 0
		start = min(start, float64(interval*(w.samples[w.from].Count/increase)))
	}
	return (interval + start + end) / interval
}

// countCounters counts the samples that the steps look at, each for the size that it has as an
// object of a class.
func (s *overSelector) countCounters(w *Worker, sc *rangeScratch, c *chunks.Counters, class *chunks.Class) {
	f := s.rangeFunction
	sums := slices.Grow(sc.hPoints[:0], len(c.Samples)+1)[:len(c.Samples)+1]
	sc.hPoints = sums
	if f.vs.SkipHistogramBuckets {
		each := densePoints(class, 0, 0)
		for i := range sums {
			sums[i] = int64(i) * each
		}
	} else {
		from := 0
		for _, at := range c.Resets {
			setPoints(sums[from+1:at+1], c.Samples[from:at], class)
			from = int(at)
		}
		setPoints(sums[from+1:], c.Samples[from:], class)
		sums[0] = 0
		for i := range c.Samples {
			sums[i+1] += sums[i]
		}
	}
	for step, from := range sc.hBounds.From {
		n := sums[sc.hBounds.To[step]] - sums[from]
		if f.query.PerStep == nil {
			w.looked += n
		} else {
			f.query.count(f.first+sc.hBounds.First+step, n)
		}
	}
}

// setPoints sets dst to what samples without a reset count for. No bucket of theirs becomes
// empty, so all between two with as many buckets have the same ones.
func setPoints(dst []int64, samples []chunks.Dense, class *chunks.Class) {
	for len(samples) > 0 {
		buckets, spans := samples[0].Filled()
		same, other := 0, len(samples) // the last known to be like the first; the first known not to be
		for probe := other - 1; same+1 < other; probe = (same + other) / 2 {
			b, _ := samples[probe].Filled()
			if b == buckets {
				same = probe
			} else {
				other = probe
			}
		}
		points := densePoints(class, buckets, spans)
		for i := range other {
			dst[i] = points
		}
		dst, samples = dst[other:], samples[other:]
	}
}
