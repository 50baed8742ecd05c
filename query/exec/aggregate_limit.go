package exec

import (
	"context"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
)

// chosen is a selection of the input's points.
type chosen struct {
	series []int32       // of the input, that of each row
	points []chosenPoint // those of a row in order of steps
	ends   []int         // of the points of each row
	whole  []packedRow   // by series of the input: rows in place of points; may be nil
}

type chosenPoint struct {
	value     float64
	histogram *histogram.FloatHistogram
	step      int32
}

// append adds a row with one point, at step 0.
func (c *chosen) append(p ranked, h *histogram.FloatHistogram) {
	c.series, c.points = append(c.series, p.series), append(c.points, chosenPoint{value: p.value, histogram: h})
	c.ends = append(c.ends, len(c.points))
}

func (c *chosen) isWhole(series int) bool { return c.whole != nil && !c.whole[series].empty() }

// fill is a compute.
func (c *chosen) fill(w *Worker, i int, row *Row) error {
	if series := int(c.series[i]); c.isWhole(series) {
		*row = c.whole[series].spend(w)
		return nil
	}
	points := c.points[:c.ends[i]]
	if i > 0 {
		points = points[c.ends[i-1]:]
	}
	*row = w.Stretch(int(points[0].step), int(points[len(points)-1].step)+1)
	for _, p := range points {
		row.Set(int(p.step), p.value, p.histogram)
	}
	return nil
}

// limit is limitk, which takes the first points of a group, and limit_ratio, which
// takes points by the hash of their labels. They do not look at values, so over a
// range rows just flow through. In an instant, values decide on the order.
type limit struct {
	intake
	limits []int64
	ratios []float64 // one of these is nil
	failed error
	taken  cellColumn[int32]
	result chosen
}

func newLimit(in intake) *limit { return &limit{intake: in} }

func (l *limit) Grid() Grid { return l.grid }

func (l *limit) Series(ctx context.Context) ([]Series, error) {
	if err := l.open(ctx); err != nil {
		return nil, err
	}
	if l.expr.Op == parser.LIMITK {
		l.limits, l.failed = l.parameter.counts()
	} else {
		l.ratios, l.failed = l.readRatios()
	}
	if l.nothing() {
		if err := l.discard(ctx); err != nil {
			return nil, err
		}
		return nil, l.failed
	}
	if !l.grid.Instant() {
		return l.input, nil
	}
	if err := l.gather(ctx); err != nil {
		return nil, err
	}
	out := make([]Series, len(l.result.series))
	for i, series := range l.result.series {
		out[i] = l.input[series]
	}
	return out, nil
}

// nothing reports whether no point is taken at all.
func (l *limit) nothing() bool { return l.limits == nil && l.ratios == nil }

func (l *limit) Run(ctx context.Context, each Each, sink Sink) error {
	defer l.release()
	switch {
	case l.nothing():
		return nil
	case l.grid.Instant():
		return l.query.runRows(ctx, rowsOf{len(l.result.series), l.steps, l.result.fill}, each, sink)
	case l.ratios != nil:
		return l.child.Run(ctx, chain(l.sample, each), sink)
	}
	return l.firstPoints(ctx, each, sink)
}

// gather makes the result of an instant.
func (l *limit) gather(ctx context.Context) error {
	var heaps [][]ranked
	histograms := map[int32]*histogram.FloatHistogram{}
	const byValue ranking = false
	err := l.run(ctx, func(group, i int, row *Row, _ shape) error {
		if group == len(heaps) {
			heaps = append(heaps, nil)
		}
		if l.ratios != nil && !l.samples(i, 0) || l.limits != nil && int64(len(heaps[group])) >= l.limits[0] {
			return nil
		}
		p := ranked{value: row.Floats[0], series: int32(i)}
		if h := row.Histogram(0); h != nil {
			p.value, histograms[p.series] = 0, h
		}
		heaps[group] = byValue.push(heaps[group], p)
		return l.hold(1)
	})
	for _, heap := range heaps {
		for _, p := range heap {
			l.result.append(p, histograms[p.series])
		}
	}
	return err
}

// samples reports whether limit_ratio takes series i at a step.
func (l *limit) samples(i, step int) bool {
	var sampler promql.HashRatioSampler
	ratio := l.ratios[step]
	return ratio != 0 && sampler.AddRatioSampleWithOffset(ratio, sampler.SampleOffset(&l.input[i].Labels))
}

// sample takes the points off a row that limit_ratio does not choose.
func (l *limit) sample(_ *Worker, i int, row *Row) error {
	var sampler promql.HashRatioSampler
	offset := sampler.SampleOffset(&l.input[i].Labels)
	for k, ratio := range l.ratios[row.First:row.End()] {
		if ratio == 0 || !sampler.AddRatioSampleWithOffset(ratio, offset) {
			row.Set(row.First+k, Absent, nil)
		}
	}
	return nil
}

// firstPoints passes on, at each step, the first points of each group.
func (l *limit) firstPoints(ctx context.Context, each Each, sink Sink) error {
	groups := cells{in: &l.intake, sink: l, overhead: true}
	w := &Worker{}
	var own Row
	return l.child.Run(ctx, nil, func(i int, row *Row) error {
		w.used = 0
		own = Row{First: row.First, Floats: w.Floats(len(row.Floats))}
		own.put(row)
		if err := groups.add(l.groupOf(i), i, &own, shape{kind: shapeMixed}); err != nil || own.Empty() {
			return err
		}
		own.dropNoHistograms()
		return give(w, i, &own, each, sink)
	})
}

func (l *limit) grow(c *cell, _ int, _ shapeKind) (room int) {
	l.taken.grow(c)
	return c.steps() / 4
}

// add takes the points off part that come too late.
func (l *limit) add(c *cell, _ int, part *Row, _ shapeKind) error {
	taken, limits := l.taken.of(c)[part.First:], l.limits[int(c.from)+part.First:]
	for k := range part.Floats {
		if int64(taken[k]) >= limits[k] {
			part.Set(part.First+k, Absent, nil)
		} else if part.Has(part.First + k) {
			taken[k]++
		}
	}
	return nil
}
