package exec

import (
	"errors"
	"math"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/util/annotations"
	"github.com/prometheus/prometheus/util/kahansum"

	"github.com/varve-db/varve/internal/vector"
)

// sums is sum and avg: compensated sums of floats and of histograms.
type sums struct {
	in    *intake
	mean  bool
	cells []sumCell
	sum   cellColumn[float64] // or the mean, of incremental points
	comp  cellColumn[float64] // what rounding took from sum
	flags cellColumn[sumFlags]
	count cellColumn[float64] // only of means
}

// sumCell is the state of a cell as a whole.
type sumCell struct {
	run rowRun // the rows that flags and count do not have yet
	// slow says that there were other points than tame floats: then each is added
	// with an eye to what was there.
	slow       bool
	opener     int32          // the series of the first row
	histograms []histogramSum // nil, or one for each step
	dense      *denseSums     // in place of histograms, while all rows are dense and alike
	// single says that the group has one series, whose points are the sum, and last
	// where the last of them is.
	single bool
	last   int
}

// histogramSum is a compensated sum of histograms.
type histogramSum struct{ value, mean, comp *histogram.FloatHistogram }

// sumFlags are what a step of a group has seen.
type sumFlags uint8

const (
	sumFloat       sumFlags = 1 << iota
	sumHistogram            // a histogram
	sumClosed               // histograms that do not go together: the rest is ignored
	sumIncremental          // the sum of floats would overflow
	sumIncrementalHistogram
	sumReset // by their hints, of histograms
	sumNoReset
)

func newSums(in *intake, mean bool) *sums { return &sums{in: in, mean: mean} }

func (s *sums) add(c *cell, i int, row *Row, kind shapeKind) error {
	g := &s.cells[c.number]
	if g.single { // the cell has the steps of the row
		g.last = copyPoints(s.sum.of(c), row.Floats)
		return nil
	}
	if g.slow || kind > shapeGaps {
		s.settle(c)
		g.slow = true
		if ok, err := s.addDense(c, i, row); ok {
			return err
		}
		return s.addSlow(c, i, row)
	}
	sum, comp := s.sum.of(c)[row.First:], s.comp.of(c)[row.First:]
	if kind == shapeRun {
		if !g.run.takes(row.stretch()) {
			s.settle(c)
			g.run.takes(row.stretch())
		}
		addRun(sum, comp, row.Floats)
		return nil
	}
	addGaps(sum, comp, s.flags.of(c)[row.First:], row.Floats)
	if s.mean {
		count := s.count.of(c)[row.First:]
		for k, v := range row.Floats {
			if !IsAbsent(v) {
				count[k]++
			}
		}
	}
	return nil
}

// settle brings flags and count up to date.
func (s *sums) settle(c *cell) {
	run := &s.cells[c.number].run
	if run.rows == 0 {
		return
	}
	for flags, step := s.flags.of(c), run.from; step < run.to; step++ {
		flags[step] |= sumFloat
	}
	if s.mean {
		run.move(s.count.of(c))
	}
	run.rows = 0
}

// grow adds a cell; a single one has only points.
func (s *sums) grow(c *cell, i int, kind shapeKind) (room int) {
	single := kind <= shapeGaps && s.in.sizeOf(i) == 1
	if s.cells == nil {
		s.cells = make([]sumCell, 0, len(s.in.sizes))
	}
	s.cells = append(s.cells, sumCell{single: single, opener: int32(i)})
	s.in.growFloats(&s.sum, c)
	if single {
		return (c.steps() + 1) / 2
	}
	s.in.growFloats(&s.comp, c)
	s.flags.grow(c)
	if !s.mean {
		return c.steps()
	}
	s.in.growFloats(&s.count, c)
	return c.steps() + c.steps()/2
}

// copyPoints sets sum to the sum of one row, and returns the last step with a point. A
// sum is never -0.
func copyPoints(sum, row []float64) (last int) {
	last = -1
	sum = sum[:len(row)]
	for step, v := range row {
		if IsAbsent(v) {
			sum[step] = Absent
			continue
		}
		sum[step], last = v+0, step
	}
	return last
}

// addRun adds tame floats. The rounding error of a sum of two is exact however
// it is computed, so this is what kahansum.Inc gives, without its branches. Sums
// start at 0 and not at the first value, which shows with -0 alone, and there the
// compensation makes the result 0.
func addRun(sum, comp, row []float64) {
	done := vector.AddCompensated(sum, comp, row)
	row = row[done:]
	sum, comp = sum[done:][:len(row)], comp[done:][:len(row)]
	for i, v := range row {
		old := sum[i]
		t := old + v
		part := t - old
		comp[i] += (old - (t - part)) + (v - part)
		sum[i] = t
	}
}

// addGaps is addRun for rows that are absent at some steps.
func addGaps(sum, comp []float64, flags []sumFlags, row []float64) {
	sum, comp, flags = sum[:len(row)], comp[:len(row)], flags[:len(row)]
	for i, v := range row {
		if IsAbsent(v) {
			continue
		}
		old := sum[i]
		t := old + v
		part := t - old
		comp[i] += (old - (t - part)) + (v - part)
		sum[i] = t
		flags[i] |= sumFloat
	}
}

// addSlow adds any points.
func (s *sums) addSlow(c *cell, i int, row *Row) error {
	flags := s.flags.of(c)
	for k, v := range row.Floats {
		step := row.First + k
		if flags[step]&sumClosed != 0 {
			continue
		}
		if h := row.Histogram(step); h != nil {
			if err := s.addHistogram(c, i, step, h); err != nil {
				return err
			}
		} else if !IsAbsent(v) {
			s.addFloat(c, step, v)
		}
	}
	return nil
}

// closed reports whether a step of the grid ignores further points. c has the step, or is nil.
func (s *sums) closed(c *cell, step int) bool {
	return c != nil && !s.cells[c.number].single && s.flags.of(c)[step-int(c.from)]&sumClosed != 0
}

// counted counts a point, and returns how many there are.
func (s *sums) counted(c *cell, step int) float64 {
	count := &s.count.of(c)[step]
	*count++
	return *count
}

func (s *sums) addFloat(c *cell, step int, v float64) {
	sum, comp, flags := &s.sum.of(c)[step], &s.comp.of(c)[step], &s.flags.of(c)[step]
	n := 0.0
	if s.mean {
		n = s.counted(c, step)
	}
	first := *flags == 0
	*flags |= sumFloat
	switch {
	case first:
		*sum = v
		return
	case !s.mean:
		*sum, *comp = kahansum.Inc(v, *sum, *comp)
		return
	case *flags&sumIncremental == 0:
		t, lost := kahansum.Inc(v, *sum, *comp)
		if !math.IsInf(t, 0) {
			*sum, *comp = t, lost
			return
		}
		*flags |= sumIncremental
		*sum /= n - 1
		*comp /= n - 1
	}
	q := (n - 1) / n
	*sum, *comp = kahansum.Inc(v/n, q**sum, q**comp)
}

func (s *sums) addHistogram(c *cell, i, step int, h *histogram.FloatHistogram) error {
	g, flags := &s.cells[c.number], &s.flags.of(c)[step]
	if g.histograms == nil {
		g.histograms = make([]histogramSum, c.steps())
	}
	sum, first := &g.histograms[step], *flags == 0
	*flags |= sumHistogram
	n := 0.0
	if s.mean {
		n = s.counted(c, step)
	}
	if !first && sum.value == nil {
		return nil // floats came first: there is no result
	}
	switch h.CounterResetHint {
	case histogram.CounterReset:
		*flags |= sumReset
	case histogram.NotCounterReset:
		*flags |= sumNoReset
	}
	if first {
		sum.value = h.Copy()
		return s.in.hold(int(histogramPoints(h.Size())))
	}
	var reconciled bool
	var err error
	if s.mean {
		reconciled, err = sum.average(h, n, flags)
	} else {
		sum.comp, _, reconciled, err = sum.value.KahanAdd(h, sum.comp)
	}
	if err != nil {
		*flags |= sumClosed
		if !errors.Is(err, histogram.ErrHistogramsIncompatibleSchema) {
			return err
		}
		s.in.query.noteError(annotations.NewMixedExponentialCustomHistogramsWarning(s.in.metricName(i), s.in.expr.Expr.PositionRange()))
	}
	if reconciled {
		s.in.query.noteError(annotations.NewMismatchedCustomBucketsHistogramsInfo(s.in.expr.Expr.PositionRange(), annotations.HistogramAgg))
	}
	return nil
}

// average makes h the n-th histogram of a mean. Once the sum would overflow, the
// mean itself is kept.
func (sum *histogramSum) average(h *histogram.FloatHistogram, n float64, flags *sumFlags) (reconciled bool, err error) {
	if *flags&sumIncrementalHistogram == 0 {
		value, comp := sum.value.Copy(), sum.comp
		if comp != nil {
			comp = comp.Copy()
		}
		if comp, _, reconciled, err = value.KahanAdd(h, comp); err != nil {
			return false, err
		}
		if !value.HasOverflow() {
			sum.value, sum.comp = value, comp
			return reconciled, nil
		}
		*flags |= sumIncrementalHistogram
		sum.mean = sum.value.Copy().Div(n - 1)
		if sum.comp != nil {
			sum.comp.Div(n - 1)
		}
	}
	q := (n - 1) / n
	if sum.comp != nil {
		sum.comp.Mul(q)
	}
	var again bool
	sum.comp, _, again, err = sum.mean.Mul(q).KahanAdd(h.Copy().Div(n), sum.comp)
	return err == nil && again || reconciled, err
}

func (s *sums) finish(c *cell) (last int, err error) {
	if g := &s.cells[c.number]; g.single {
		return g.last, nil
	}
	s.settle(c)
	s.cells[c.number].leaveDense()
	g, sum, comp, flags := &s.cells[c.number], s.sum.of(c), s.comp.of(c), s.flags.of(c)
	var count []float64
	if s.mean {
		count = s.count.of(c)
	}
	last = -1
	for step, f := range flags {
		switch {
		case f&(sumFloat|sumHistogram) == sumFloat|sumHistogram:
			s.in.query.noteError(annotations.NewMixedFloatsHistogramsAggWarning(s.in.expr.Expr.PositionRange()))
			sum[step] = Absent
			g.histograms[step] = histogramSum{}
			continue
		case f&sumHistogram != 0:
			sum[step] = Absent
			if g.histograms[step].value = s.total(c, step, f); g.histograms[step].value == nil {
				continue
			}
		case f == 0:
			sum[step] = Absent
			continue
		case !s.mean || f&sumIncremental != 0:
			sum[step] += comp[step]
		default:
			n := count[step]
			sum[step] = sum[step]/n + comp[step]/n
		}
		last = step
	}
	return last, nil
}

// total returns the sum or mean of the histograms of a step, nil if they do not go
// together.
func (s *sums) total(c *cell, step int, f sumFlags) *histogram.FloatHistogram {
	if f&sumClosed != 0 {
		return nil
	}
	g := &s.cells[c.number]
	sum := &g.histograms[step]
	value, comp := sum.value, sum.comp
	switch {
	case f&sumIncrementalHistogram != 0:
		value = sum.mean
	case s.mean:
		n := s.count.of(c)[step]
		value.Div(n)
		if comp != nil {
			comp.Div(n)
		}
	}
	if comp != nil {
		// They have been added before, so this does not fail.
		value, _, _, _ = value.Add(comp)
	}
	if f&sumReset != 0 && f&sumNoReset != 0 {
		s.in.query.noteError(annotations.NewHistogramCounterResetCollisionWarning(s.in.expr.Expr.PositionRange(), annotations.HistogramAgg))
	}
	return value.Compact(0)
}

func (s *sums) fill(c *cell, row *Row) {
	row.Floats = s.sum.of(c)
	if g := &s.cells[c.number]; g.histograms != nil {
		row.Histograms = emptyHistograms(c.steps())
		for step := range g.histograms {
			row.Histograms[step] = g.histograms[step].value
		}
	}
}
