package exec

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/query/plan"
)

// UnclaimedResult returns why no operator gives the result of a whole query, and nothing if one does.
func UnclaimedResult(expr parser.Expr) string {
	switch e := Unwrap(expr).(type) {
	case *parser.StringLiteral:
		return "the columnar executor has no string as a result"
	case *parser.MatrixSelector:
		if vs := e.VectorSelector.(*parser.VectorSelector); vs.Anchored || vs.Smoothed {
			return "the columnar executor has no anchored or smoothed range as a result"
		}
		if e.Range.Milliseconds() == 0 {
			return "the range is less than a millisecond"
		}
	case *parser.SubqueryExpr:
		if e.Step != 0 && e.Step.Milliseconds() == 0 {
			return "the step is less than a millisecond"
		}
	}
	return ""
}

// root returns the operator of a whole query. That of a range vector is for EvalRange.
func (b *builder) root(whole *plan.Node) (Operator, error) {
	n := whole.Unwrap()
	switch e := n.Expr.(type) {
	case *parser.SubqueryExpr:
		return b.build(n.Children[0])
	case *parser.MatrixSelector:
		s := &rangeSamples{selection: selection{query: b.query, vs: n.Selector.Vector, grid: n.Grid, span: e.Range.Milliseconds()}}
		return rangeResult{b.measured(n, s), s}, nil
	}
	return b.build(whole)
}

// EvalRange is Eval for an instant query whose result is a range vector.
func (q *Query) EvalRange(ctx context.Context, op Operator) (parser.Value, error) {
	perStep := q.PerStep // The steps of a subquery all count for the query's one step.
	q.PerStep = nil
	result, err := q.Eval(ctx, op, false, parser.ValueTypeVector)
	if err != nil {
		return nil, err
	}
	if perStep != nil {
		perStep[0] = q.Samples()
	}
	matrix := result.(promql.Matrix)
	if r, ok := op.(rangeResult); ok {
		matrix = r.samples.matrix
	}
	if matrix == nil {
		matrix = promql.Matrix{}
	}
	return matrix, nil
}

// rangeResult gives EvalRange the samples below an operator that may be measured.
type rangeResult struct {
	Operator
	samples *rangeSamples
}

// rangeSamples reads a range selector that is a whole query. Samples lie on no grid, so they go
// into matrix, and the rows have no points.
type rangeSamples struct {
	selection
	matrix promql.Matrix
	room   []promql.FPoint
}

func (s *rangeSamples) Grid() Grid { return s.grid }

func (s *rangeSamples) Series(ctx context.Context) ([]Series, error) { return s.open(ctx) }

func (s *rangeSamples) Run(ctx context.Context, each Each, sink Sink) error {
	defer s.close()
	s.matrix = make(promql.Matrix, 0, min(s.set.Len(), rowsAtFirst))
	return s.query.runRowsWith(ctx, nil, rowsOf{s.set.Len(), 1, s.fill}, each, sink) // One worker keeps the order.
}

func (s *rangeSamples) fill(w *Worker, i int, row *Row) error {
	c, err := s.read(w, i)
	if err != nil {
		return err
	}
	out := promql.Series{Metric: s.set.Labels(i)}
	if out.Histograms, err = s.histograms(nil, c, looks{}); err != nil {
		return err
	}
	out.Histograms = slices.DeleteFunc(out.Histograms, func(p promql.HPoint) bool { return value.IsStaleNaN(p.H.Sum) })
	floats := int(present(c.Values))
	points := int64(floats)
	for _, p := range out.Histograms {
		points += histogramPoints(p.H.Size())
	}
	if err := s.query.holdPoints(points); err != nil || points == 0 {
		return err
	}
	w.looked += points
	if len(s.room) < floats {
		s.room = s.query.Points.room(floats, (s.set.Len()-i)*floats)
	}
	if floats > 0 {
		out.Floats = s.room[:0:floats]
		s.room = s.room[floats:]
	}
	for k, v := range c.Values {
		if !IsAbsent(v) {
			out.Floats = append(out.Floats, promql.FPoint{T: c.Times[k], F: v})
		}
	}
	s.matrix = append(s.matrix, out)
	*row = w.Row(1)
	return nil
}
