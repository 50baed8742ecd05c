package changes

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/local"
)

// drawing is a graph as Prometheus's engine computes it. It shares no arithmetic with the search.
type drawing struct {
	points []float64 // NaN where the graph has none
	// baseline and marked are the values before and in the range, and before and during their means.
	baseline, marked []float64
	before, during   float64
}

func (in *incident) source() storage.Queryable { return local.New(in.db, series.DefaultTenant) }

func (in *incident) draw(text string) drawing { return in.drawFrom(in.source(), text, 0) }

// drawFrom evaluates a query at the report's times, or some seconds earlier.
func (in *incident) drawFrom(from storage.Queryable, text string, earlier int64) drawing {
	r := in.report
	matrix := in.evaluate(from, text, r.BaselineStart-earlier, r.End-earlier)
	if len(matrix) > 1 {
		in.Errorf("%s draws %d lines", text, len(matrix))
	}
	d := drawing{points: slices.Repeat([]float64{math.NaN()}, int((r.End-r.BaselineStart)/r.Step)+1)}
	for _, s := range matrix {
		for _, p := range s.Floats {
			if math.IsNaN(p.F) || math.IsInf(p.F, 0) {
				continue
			}
			at := p.T/1000 + earlier
			d.points[(at-r.BaselineStart)/r.Step] = p.F
			if at > r.Start {
				d.marked = append(d.marked, p.F)
				d.during += p.F
			} else {
				d.baseline = append(d.baseline, p.F)
				d.before += p.F
			}
		}
	}
	d.before /= float64(len(d.baseline))
	d.during /= float64(len(d.marked))
	return d
}

func (in *incident) evaluate(from storage.Queryable, text string, start, end int64) promql.Matrix {
	engine := promql.NewEngine(promql.EngineOpts{MaxSamples: 1e7, Timeout: time.Hour, EnableAtModifier: true, EnableNegativeOffset: true})
	q, err := engine.NewRangeQuery(in.Context(), from, nil, text, time.Unix(start, 0), time.Unix(end, 0), time.Duration(in.report.Step)*time.Second)
	if err != nil {
		in.Fatal(text, err)
	}
	in.Cleanup(q.Close)
	matrix, err := q.Exec(in.Context()).Matrix()
	if err != nil {
		in.Fatal(text, err)
	}
	return matrix
}

// shows reports whether the graph agrees with a kind of change. A rise or fall may be one against the trend.
func (d drawing) shows(kind Kind) bool {
	switch kind {
	case Appeared:
		return len(d.marked) > 0 && 8*len(d.baseline) <= len(d.points) && math.IsNaN(d.points[0])
	case Vanished:
		return len(d.baseline) > 0 && slices.ContainsFunc(d.points[max(0, len(d.points)-len(d.marked)-1):], math.IsNaN)
	case Rose:
		return d.during > d.before || d.during > d.trend()
	case Fell:
		return d.during < d.before || d.during < d.trend()
	}
	return false
}

// trend continues the baseline's least-squares line to the middle of the range.
func (d drawing) trend() float64 {
	var xy, xx float64
	for i, v := range d.baseline {
		x := float64(i) - float64(len(d.baseline)-1)/2
		xy += x * (v - d.before)
		xx += x * x
	}
	return d.before + xy/xx*float64(len(d.baseline)+len(d.marked))/2
}

// sourceWithout hides some series.
func (in *incident) sourceWithout(hidden func(labels.Labels) bool) storage.Queryable {
	return storage.QueryableFunc(func(mint, maxt int64) (storage.Querier, error) {
		q, err := in.source().Querier(mint, maxt)
		return hidingQuerier{q, hidden}, err
	})
}

type hidingQuerier struct {
	storage.Querier
	hidden func(labels.Labels) bool
}

func (q hidingQuerier) Select(ctx context.Context, sorted bool, hints *storage.SelectHints, ms ...*labels.Matcher) storage.SeriesSet {
	return hidingSet{q.Querier.Select(ctx, sorted, hints, ms...), q.hidden}
}

type hidingSet struct {
	storage.SeriesSet
	hidden func(labels.Labels) bool
}

func (s hidingSet) Next() bool {
	for s.SeriesSet.Next() {
		if !s.hidden(s.At().Labels()) {
			return true
		}
	}
	return false
}
