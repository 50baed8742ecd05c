package lifetest

import (
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/prometheus/prometheus/util/annotations"
)

func newEngine(lookback int64) *promql.Engine {
	return promql.NewEngine(promql.EngineOpts{MaxSamples: 1e6, Timeout: time.Minute, LookbackDelta: time.Duration(lookback) * time.Millisecond})
}

// evaluate answers a query with Prometheus's engine, from some of the model's samples.
func (l *life) evaluate(q query, take func(*series, sample) bool) result {
	var list []storage.Series
	for _, s := range l.model.selected(q.tenant, q.by) {
		var points []chunks.Sample
		for _, p := range s.between(q.looksAtAll()) {
			switch {
			case !take(s, p):
			case s.id == native:
				points = append(points, point{t: p.t, h: histogramOf(s.value(p.t))})
			default:
				points = append(points, point{t: p.t, f: s.value(p.t)})
			}
		}
		list = append(list, storage.NewListSeries(s.labels, points))
	}
	from := &storage.MockQueryable{MockQuerier: &storage.MockQuerier{
		SelectMockFunction: func(bool, *storage.SelectHints, ...*labels.Matcher) storage.SeriesSet { return &seriesSet{rest: list} },
	}}
	engine, ctx := l.engine, l.t.Context()
	var prepared promql.Query
	var err error
	if q.step == 0 {
		prepared, err = engine.NewInstantQuery(ctx, from, nil, q.text, time.UnixMilli(q.start))
	} else {
		prepared, err = engine.NewRangeQuery(ctx, from, nil, q.text, time.UnixMilli(q.start), time.UnixMilli(q.end), time.Duration(q.step)*time.Millisecond)
	}
	l.must(err)
	defer prepared.Close()
	answer, out := prepared.Exec(ctx), result{}
	l.must(answer.Err)
	switch v := answer.Value.(type) {
	case promql.Vector:
		for _, p := range v {
			out.add(p.Metric.Get("s"), p.T, valueOf(p.F, p.H))
		}
	case promql.Matrix:
		for _, row := range v {
			for _, p := range row.Floats {
				out.add(row.Metric.Get("s"), p.T, p.F)
			}
			for _, p := range row.Histograms {
				out.add(row.Metric.Get("s"), p.T, valueOf(0, p.H))
			}
		}
	}
	return out
}

// seriesSet is a storage.SeriesSet.
type seriesSet struct {
	at   storage.Series
	rest []storage.Series
}

func (s *seriesSet) Next() bool {
	if len(s.rest) == 0 {
		return false
	}
	s.at, s.rest = s.rest[0], s.rest[1:]
	return true
}

func (s *seriesSet) At() storage.Series              { return s.at }
func (*seriesSet) Err() error                        { return nil }
func (*seriesSet) Warnings() annotations.Annotations { return nil }

// point is a chunks.Sample.
type point struct {
	t int64
	f float64
	h *histogram.FloatHistogram // nil for a float
}

func (p point) T() int64                      { return p.t }
func (point) ST() int64                       { return 0 }
func (p point) F() float64                    { return p.f }
func (point) H() *histogram.Histogram         { return nil }
func (p point) FH() *histogram.FloatHistogram { return p.h.Copy() }
func (p point) Copy() chunks.Sample           { return p }

func (p point) Type() chunkenc.ValueType {
	if p.h != nil {
		return chunkenc.ValFloatHistogram
	}
	return chunkenc.ValFloat
}
