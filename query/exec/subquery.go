package exec

import (
	"context"
	"errors"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/query/exec/window"
)

// overSubquery is a range function over the steps of another operator.
type overSubquery struct {
	*rangeFunction
	child Operator
}

// errSubqueryStep is for steps that are 0 milliseconds, which Prometheus's engine divides
// by. They must not pass for those of a subquery that names none.
var errSubqueryStep = errors.New("subquery steps of less than a millisecond are not accepted")

func newOverSubquery(q *Query, c rangeCall, sub *parser.SubqueryExpr, child Operator) (Operator, error) {
	if sub.Step != 0 && sub.Step.Milliseconds() == 0 {
		return nil, errSubqueryStep
	}
	vs := &parser.VectorSelector{OriginalOffset: sub.OriginalOffset, Timestamp: sub.Timestamp}
	s := &overSubquery{rangeFunction: newRangeFunction(q, c, vs, sub.Range), child: child}
	s.start, s.step = (&selection{vs: vs, grid: c.grid, span: s.span}).reference()
	return s, nil
}

func (s *overSubquery) Grid() Grid { return s.grid }

func (s *overSubquery) Series(ctx context.Context) ([]Series, error) {
	series, err := s.child.Series(ctx)
	if err != nil {
		return nil, err
	}
	out := s.output(series)
	return out, nil
}

func (s *overSubquery) Run(ctx context.Context, each Each, sink Sink) error {
	if err := s.prepare(ctx); err != nil {
		return err
	}
	return s.child.Run(ctx, func(w *Worker, i int, row *Row) error {
		sc := s.scratchOf(w)
		input := s.points(sc, row)
		*row = Row{}
		if err := s.row(w, sc, i, input, row); err != nil {
			return err
		}
		if row.Floats == nil {
			*row = w.Row(1)
		}
		if each == nil {
			return nil
		}
		return each(w, i, row)
	}, sink)
}

// points turns a row of the inner grid into samples.
func (s *overSubquery) points(sc *rangeScratch, row *Row) *samples {
	grid := s.child.Grid()
	k := &sc.compress
	k.times, k.values = k.times[:0], k.values[:0]
	out := &sc.samples
	*out = samples{histograms: out.histograms[:0], histStarts: out.histStarts[:0]}
	for at, v := range row.Floats {
		i := row.First + at
		if !IsAbsent(v) {
			k.times, k.values = append(k.times, grid.At(i)), append(k.values, v)
		} else if h := row.Histogram(i); h != nil {
			out.histograms = append(out.histograms, promql.HPoint{T: grid.At(i), H: withoutHint(h)})
			out.histStarts = append(out.histStarts, 0)
		}
	}
	out.Samples = window.Samples{Times: k.times, Values: k.values}
	if n := len(k.times); n > 1 && k.times[n-1]-k.times[0] == int64(n-1)*grid.Step {
		out.Rhythm = column.Rhythm{First: k.times[0], Every: grid.Step}
	}
	return out
}

// withoutHint returns h without a statement about resets: the sample before it in
// a subquery need not be the one before it in the series.
func withoutHint(h *histogram.FloatHistogram) *histogram.FloatHistogram {
	if h.CounterResetHint != histogram.NotCounterReset && h.CounterResetHint != histogram.CounterReset {
		return h
	}
	plain := *h
	plain.CounterResetHint = histogram.UnknownCounterReset
	return &plain
}
