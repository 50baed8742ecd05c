package exec

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/schema"
)

// Eval runs op, the operator of the whole query, and returns its result: for an
// instant query a vector or a scalar, by kind, otherwise a matrix in label order.
func (q *Query) Eval(ctx context.Context, op Operator, instant bool, kind parser.ValueType) (value parser.Value, err error) {
	defer guard(&err)
	defer q.progress.outside(time.Now(), q.progress.inRuns.Load())
	if q.DelayedNames {
		op = &nameless{op}
		op = &merge{query: q, child: op}
	}
	series, err := op.Series(ctx)
	if err != nil {
		return nil, err
	}
	if !instant {
		matrix, err := q.matrix(ctx, op, series)
		if err != nil {
			return nil, err
		}
		slices.SortFunc(matrix, func(a, b promql.Series) int { return labels.Compare(a.Metric, b.Metric) })
		return matrix, nil
	}
	vector, err := q.vector(ctx, op, series)
	if err != nil {
		return nil, err
	}
	if kind == parser.ValueTypeScalar {
		return promql.Scalar{T: vector[0].T, V: vector[0].F}, nil
	}
	return vector, nil
}

// vector runs op, which has one step, and returns its rows as samples.
func (q *Query) vector(ctx context.Context, op Operator, series []Series) (promql.Vector, error) {
	out, at := promql.Vector{}, op.Grid().Start
	err := op.Run(ctx, nil, func(i int, row *Row) error {
		s := promql.Sample{Metric: series[i].Labels, T: at, DropName: series[i].DropName}
		if s.H = row.Histogram(0); s.H == nil {
			if s.F = row.Floats[0]; IsAbsent(s.F) {
				return nil
			}
		}
		if err := q.holdPoints(row.points()); err != nil {
			return err
		}
		if len(out) == 0 {
			out = make(promql.Vector, 0, min(len(series)-i, rowsAtFirst))
		}
		out = append(out, s)
		return nil
	})
	return out, err
}

// rowsAtFirst is for how many rows of a result there is room from the first one on.
const rowsAtFirst = 256

// matrix runs op and returns its rows as points.
func (q *Query) matrix(ctx context.Context, op Operator, series []Series) (promql.Matrix, error) {
	grid := op.Grid()
	var out promql.Matrix
	var points []promql.FPoint
	err := op.Run(ctx, nil, func(i int, row *Row) error {
		floats, histograms := row.counts()
		if floats+histograms == 0 {
			return nil
		}
		held := int64(floats)
		if histograms > 0 {
			held = row.points()
		}
		if err := q.holdPoints(held); err != nil {
			return err
		}
		if out == nil {
			out = make(promql.Matrix, 0, min(len(series)-i, rowsAtFirst))
		}
		if len(points) < floats {
			points = q.Points.room(floats, (len(series)-i)*grid.Count())
		}
		s := promql.Series{Metric: series[i].Labels, DropName: series[i].DropName}
		if floats > 0 {
			s.Floats = points[:0:floats]
			points = points[floats:]
		}
		k, t := 0, grid.At(row.First)
		to := s.Floats[:floats]
		for _, v := range row.Floats {
			if !IsAbsent(v) {
				to[k] = promql.FPoint{T: t, F: v}
				k++
			}
			t += grid.Step
		}
		s.Floats = to
		if histograms > 0 {
			s.Histograms = make([]promql.HPoint, 0, histograms)
			for step, h := range row.Histograms {
				if h != nil {
					s.Histograms = append(s.Histograms, promql.HPoint{T: grid.At(row.First + step), H: h})
				}
			}
		}
		out = append(out, s)
		return nil
	})
	return out, err
}

// nameless removes the metric names of series that say so.
type nameless struct{ Operator }

func (n *nameless) Series(ctx context.Context) ([]Series, error) {
	series, err := n.Operator.Series(ctx)
	out := slices.Clone(series)
	for i := range out {
		if out[i].DropName {
			out[i].Labels = out[i].Labels.DropReserved(schema.IsMetadataLabel)
		}
	}
	return out, err
}
