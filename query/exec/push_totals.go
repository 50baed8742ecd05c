package exec

import (
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/promql/parser"
)

// groupTotals is what evaluators and the coordinator share of sum and avg. A group has either floats, which carry
// bounds (push_sum.go), or histograms, which the ordinary fold adds. A mean is a sum and a count.
//
// In the row of a partial, histograms stand in the first column. The counts of a mean are a further column.
type groupTotals struct {
	floats, histograms groupFold
	counts             *celled    // nil for sum
	terms              []termKind // of each group
	marks              Row        // scratch
}

// termKind is what all terms of a group must share. Otherwise their order decides the result or its annotations.
// Exponential schemas may differ: every order ends with the lowest.
type termKind struct {
	histograms, custom bool
	zeroThreshold      float64
	bounds             []float64
}

func histogramKind(h *histogram.FloatHistogram) termKind {
	return termKind{true, h.UsesCustomBuckets(), h.ZeroThreshold, h.CustomValues}
}

func newGroupTotals(in *intake, floats groupFold, counts cellFold) groupTotals {
	t := groupTotals{floats: floats, histograms: newCelled(in, newSums(in, false))}
	if in.expr.Op == parser.AVG {
		t.counts = newCelled(in, counts)
		t.counts.overhead = true
	}
	return t
}

// admits reports whether a term is of its group's kind. The first term sets that.
func (t *groupTotals) admits(group int, k termKind) bool {
	if group == len(t.terms) {
		t.terms = append(t.terms, k)
	}
	own := &t.terms[group]
	sameBuckets := own.custom == k.custom && own.zeroThreshold == k.zeroThreshold && slices.Equal(own.bounds, k.bounds)
	return own.histograms == k.histograms && sameBuckets
}

// addTerms adds a row to the sum of its group.
func (t *groupTotals) addTerms(group, i int, row *Row, s shape) error {
	ok := true
	if s.kind != shapeMixed || present(row.Floats) > 0 {
		ok = t.admits(group, termKind{})
	}
	if d := row.dense; d != nil {
		empty := d.class.Empty()
		ok = ok && t.admits(group, histogramKind(&empty))
	}
	for _, h := range row.Histograms {
		if ok && h != nil {
			ok = addsInAnyOrder(h) && t.admits(group, histogramKind(h))
		}
	}
	if !ok {
		return errNeedsRows
	}
	return t.foldOf(group).add(group, i, row, s)
}

// addsInAnyOrder reports whether h can neither cancel nor lose counts, nor overflow, nor collide with another hint.
func addsInAnyOrder(h *histogram.FloatHistogram) bool {
	wild := func(count float64) bool { return count < 0 || !isTame(count) }
	wildTotals := !isTame(h.Sum) || wild(h.Count) || wild(h.ZeroCount)
	wildBuckets := slices.ContainsFunc(h.PositiveBuckets, wild) || slices.ContainsFunc(h.NegativeBuckets, wild)
	if h.CounterResetHint == histogram.CounterReset || wildTotals || wildBuckets {
		return false
	}
	return !beginsInZeroBucket(h, h.PositiveSpans) && !beginsInZeroBucket(h, h.NegativeSpans)
}

// beginsInZeroBucket reports whether a side of h may have a bucket inside the zero bucket. A sum keeps only its first term's.
func beginsInZeroBucket(h *histogram.FloatHistogram, side []histogram.Span) bool {
	const rounding = 1e-9
	return len(side) > 0 && h.ZeroThreshold > 0 &&
		math.Ldexp(float64(side[0].Offset), -int(h.Schema)) <= math.Log2(h.ZeroThreshold)+rounding
}

func (t *groupTotals) foldOf(group int) groupFold {
	if t.terms[group].histograms {
		return t.histograms
	}
	return t.floats
}

func (t *groupTotals) finish(group int) (last int, err error) {
	if t.counts != nil {
		if _, err := t.counts.finish(group); err != nil {
			return 0, err
		}
	}
	return t.foldOf(group).finish(group)
}

// partialTotals is an evaluator's fold for sum and avg.
type partialTotals struct{ groupTotals }

func (t *partialTotals) add(group, i int, row *Row, s shape) error {
	if t.counts != nil {
		counted := row
		if row.dense != nil { // Only sums read that form.
			t.marks = Row{First: row.First, Floats: append(t.marks.Floats[:0], row.Floats...)}
			for _, step := range row.dense.steps {
				t.marks.Floats[step] = 1
			}
			counted = &t.marks
		}
		if err := t.counts.add(group, i, counted, shapeOf(counted)); err != nil {
			return err
		}
	}
	return t.addTerms(group, i, row, s)
}

func (t *partialTotals) fill(w *Worker, group int, row *Row) error {
	var sums, counts Row
	if err := t.foldOf(group).fill(w, group, &sums); err != nil {
		return err
	}
	steps := len(sums.Floats)
	if sums.Histograms == nil {
		steps /= sumColumns
	}
	*row = Row{First: sums.First, Floats: w.Floats((sumColumns + 1) * steps)[:sumColumns*steps]}
	for k, blank := range sumBlanks {
		fillWith(row.Floats[k*steps:][:steps], blank)
	}
	if t.counts != nil {
		if err := t.counts.fill(w, group, &counts); err != nil {
			return err
		}
		for k := range steps {
			row.Floats = append(row.Floats, counts.Float(row.First+k))
		}
	}
	row.put(&sums)
	return nil
}

// mergedTotals is the coordinator's fold for sum and avg.
type mergedTotals struct {
	groupTotals
	negative map[int]bool // by group: the sign of its histograms' sums of observations
}

func (t *mergedTotals) add(group, i int, row *Row, s shape) error {
	steps := len(row.Floats) / sumColumns
	if t.counts != nil {
		steps = len(row.Floats) / (sumColumns + 1)
		t.marks = Row{First: row.First, Floats: row.Floats[sumColumns*steps:][:steps]}
		if err := t.counts.add(group, i, &t.marks, shape{kind: shapeWild}); err != nil {
			return err
		}
		row.Floats = append(row.Floats[:sumColumns*steps], row.Floats[len(row.Floats)-1])
	}
	if row.Histograms != nil {
		row.narrow(stretch{row.First, row.First + steps})
	}
	for _, h := range row.Histograms {
		if h == nil || h.Sum == 0 {
			continue
		}
		if negative, known := t.negative[group]; known && negative != (h.Sum < 0) {
			return errNeedsRows // The evaluators have rounded these sums, and they may cancel.
		}
		t.negative[group] = h.Sum < 0
	}
	return t.addTerms(group, i, row, s)
}

func (t *mergedTotals) fill(w *Worker, group int, row *Row) error {
	if err := t.foldOf(group).fill(w, group, row); err != nil || t.counts == nil {
		return err
	}
	var counts Row
	err := t.counts.fill(w, group, &counts)
	for k, v := range row.Floats {
		n := counts.Float(row.First + k)
		if h := row.Histogram(row.First + k); h != nil {
			h.Div(n)
		} else if !IsAbsent(v) {
			row.Floats[k] = v / n
		}
	}
	return err
}
