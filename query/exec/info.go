package exec

import (
	"context"
	"fmt"
	"slices"
	"sort"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

// infoJoin is the function info. Prometheus's engine joins at each step. This operator joins once for
// each combination of info series:
//
//  1. It holds the rows of the first argument, the base. Their instances and jobs name the targets.
//  2. It reads the times of the targets' info samples (info_read.go).
//  3. It divides each target's steps into periods, in which the same info series are the newest
//     (info_periods.go). Each such combination is a variant.
//  4. A base row has a share for each variant at whose steps it has points.
//  5. Shares with equal labels make one series. The series come in label order, where those of
//     Prometheus come in the order of a map.
type infoJoin struct {
	query *Query
	grid  Grid
	child Operator
	vs    *parser.VectorSelector // of all info series

	names     []*labels.Matcher // of info metrics
	dataNames []string          // of the labels that are added, sorted; none means all
	required  bool              // points without an info series are left out

	base   *Matrix
	series [][]infoShare // each by first step
	maker  labelMaker
	fault  infoFault
}

// infoShare is the points of a base row in the periods of a variant.
type infoShare struct {
	Series
	row      int
	variant  *infoVariant
	from, to int // The first point is at step from, and none is at step to or later.
}

// infoFault is the error that Prometheus's engine meets first.
type infoFault struct {
	place [3]int // the step, the check, the number of the series
	err   func() error
}

// The checks of one step, in their order.
const (
	checkDuplicates = iota
	checkConflicts
	checkSameLabels
)

func (f *infoFault) offer(step, check, series int, err func() error) {
	place := [3]int{step, check, series}
	if f.err == nil || slices.Compare(place[:], f.place[:]) < 0 {
		*f = infoFault{place, err}
	}
}

func newInfo(q *Query, vs *parser.VectorSelector, grid Grid, child Operator) *infoJoin {
	j := &infoJoin{query: q, grid: grid, child: child, vs: vs}
	for _, m := range vs.LabelMatchers {
		if m.Name == model.MetricNameLabel {
			j.names = append(j.names, m)
			continue
		}
		j.dataNames = append(j.dataNames, m.Name)
		j.required = j.required || !m.Matches("")
	}
	slices.Sort(j.dataNames)
	j.dataNames = slices.Compact(j.dataNames)
	return j
}

func (j *infoJoin) Grid() Grid { return j.grid }

func (j *infoJoin) Series(ctx context.Context) (_ []Series, err error) {
	if j.base, err = j.query.collect(ctx, j.child); err != nil {
		return nil, err
	}
	periods, err := j.findPeriods(ctx)
	if err != nil {
		return nil, err
	}
	unchanged, unmatched := j.wholePeriod(true), j.wholePeriod(false)
	shares := make([]infoShare, 0, len(j.base.Series))
	for i, s := range j.base.Series {
		own := periods[infoTargetOf(s.Labels)]
		if j.isInfo(s.Labels) {
			own = unchanged
		} else if own == nil {
			own = unmatched
		}
		if shares, err = j.appendShares(ctx, shares, i, own); err != nil {
			return nil, err
		}
	}
	series := j.uniteShares(shares)
	if j.fault.err != nil {
		return nil, j.fault.err()
	}
	return series, nil
}

// isInfo reports whether a base series is an info series itself. It gets no labels then.
func (j *infoJoin) isInfo(ls labels.Labels) bool { return labels.Selector(j.names).Matches(ls) }

// wholePeriod returns one period of all steps that adds no labels.
func (j *infoJoin) wholePeriod(matched bool) []infoPeriod {
	v := &infoVariant{matched: matched}
	v.periods = []infoPeriod{{0, j.grid.Count(), v}}
	return v.periods
}

// infoShareBytes is what a share and its series take besides their labels.
const infoShareBytes = 128

// appendShares appends those of base row i.
func (j *infoJoin) appendShares(ctx context.Context, shares []infoShare, i int, periods []infoPeriod) ([]infoShare, error) {
	first := len(shares)
	j.overlaps(i, periods, func(part *Row, p infoPeriod) {
		for p.from < p.to && !part.Has(p.from) {
			p.from++
		}
		v := p.variant
		if p.from == p.to || j.required && !v.matched {
			return
		}
		if v.lastShare <= first {
			shares = append(shares, infoShare{Series: j.base.Series[i], row: i, variant: v, from: p.from})
			v.lastShare = len(shares)
		}
		shares[v.lastShare-1].to = p.to
	})
	for k := first; k < len(shares); k++ {
		s := &shares[k]
		for _, name := range s.variant.conflicts {
			if !s.Labels.Has(name) {
				j.fault.offer(s.from, checkConflicts, i, func() error { return fmt.Errorf("conflicting label: %s", name) })
			}
		}
		s.Labels = j.maker.completed(s.Labels, s.variant.added)
		if err := j.query.Memory.Take(infoShareBytes + int64(s.Labels.ByteSize())); err != nil {
			return nil, err
		}
	}
	return shares, ended(ctx)
}

// overlaps visits each part of base row i with each period that it meets, cut to the part.
func (j *infoJoin) overlaps(i int, periods []infoPeriod, visit func(part *Row, p infoPeriod)) {
	for part := range j.base.Rows[i].parts {
		at := sort.Search(len(periods), func(k int) bool { return periods[k].to > part.First })
		for ; at < len(periods) && periods[at].from < part.End(); at++ {
			p := periods[at]
			visit(part, infoPeriod{max(p.from, part.First), min(p.to, part.End()), p.variant})
		}
	}
}

// uniteShares makes a series of the shares of each label set.
func (j *infoJoin) uniteShares(shares []infoShare) []Series {
	slices.SortFunc(shares, func(a, b infoShare) int {
		if order := labels.Compare(a.Labels, b.Labels); order != 0 {
			return order
		}
		return a.from - b.from
	})
	series := make([]Series, 0, len(shares))
	j.series = make([][]infoShare, 0, len(shares))
	var w Worker
	for len(shares) > 0 {
		n := 1
		for n < len(shares) && labels.Equal(shares[0].Labels, shares[n].Labels) {
			n++
		}
		if n > 1 {
			w.used = 0
			if _, clash := j.rowOf(&w, shares[:n]); clash < j.grid.Count() {
				j.fault.offer(clash, checkSameLabels, 0, func() error { return errSameLabels })
			}
		}
		series = append(series, shares[0].Series)
		j.series = append(j.series, shares[:n])
		shares = shares[n:]
	}
	return series
}

// rowOf returns the points of some shares, and the first step at which two of them have one. Without
// such a step that is the number of steps.
func (j *infoJoin) rowOf(w *Worker, shares []infoShare) (row Row, clash int) {
	to := 0
	for _, s := range shares {
		to = max(to, s.to)
	}
	row = w.Stretch(shares[0].from, to)
	clash = j.grid.Count()
	for k, s := range shares {
		j.overlaps(s.row, s.variant.periods, func(part *Row, p infoPeriod) {
			from, to := max(p.from, s.from), min(p.to, s.to)
			if from < to && k == 0 && part.Histograms == nil {
				copy(row.Floats[from-row.First:], part.Floats[from-part.First:to-part.First])
				return
			}
			for step := from; step < to; step++ {
				if !part.Has(step) {
					continue
				}
				if row.Has(step) {
					clash = min(clash, step)
				}
				row.Set(step, part.Float(step), part.Histogram(step))
			}
		})
	}
	return row, clash
}

func (j *infoJoin) Run(ctx context.Context, each Each, sink Sink) error {
	defer j.base.release(j.query)
	return j.query.runHeld(ctx, rowsOf{len(j.series), j.grid.Count(), func(w *Worker, i int, row *Row) error {
		*row, _ = j.rowOf(w, j.series[i])
		return nil
	}}, each, sink)
}

// completed returns ls with those labels of more that it lacks.
func (m *labelMaker) completed(ls, more labels.Labels) labels.Labels {
	x, y := encoded(ls), encoded(more)
	if y == "" {
		return ls
	}
	out := m.scratch[:0]
	for x != "" && y != "" {
		own, ownEnd := firstLabel(x)
		other, otherEnd := firstLabel(y)
		if own <= other {
			out = append(out, x[:ownEnd]...)
			x = x[ownEnd:]
		} else {
			out = append(out, y[:otherEnd]...)
		}
		if own >= other {
			y = y[otherEnd:]
		}
	}
	m.scratch = append(append(out, x...), y...)
	return decoded(m.keep(m.scratch))
}

// firstLabel returns the first name of an encoded label set, and where its value ends.
func firstLabel(text string) (name string, end int) {
	from, to := stringAt(text, 0)
	_, end = stringAt(text, to)
	return text[from:to], end
}
