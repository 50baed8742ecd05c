package exec

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/query/plan"
)

// Serve evaluates n, which a coordinator has marked, over the series of q.From, and sends the result in frames.
// A frame is valid until send returns. What precedes an error is sent before Serve returns it.
func (q *Query) Serve(ctx context.Context, n *plan.Node, send func(frame []byte) error) (err error) {
	defer guard(&err)
	pushed := pushable(n)
	if pushed == "" {
		return fmt.Errorf("%w: evaluators do not compute this %s", plan.ErrCorrupt, n.Kind)
	}
	w := &frameWriter{send: func(frame []byte) error {
		began := time.Now()
		err := send(frame)
		q.progress.busy.Add(-int64(time.Since(began)))
		return err
	}}
	err = q.serve(ctx, n, pushed, w)
	switch {
	case err == nil:
		w.notes(q.swapNotes(nil))
		w.end(q.Progress(), q.PerStep)
	case pushed != plan.PushedRows && needsRows(err):
		w.needsRows()
		err = nil
	}
	return cmp.Or(err, w.flush())
}

func (q *Query) serve(ctx context.Context, n *plan.Node, pushed plan.Pushed, w *frameWriter) (err error) {
	defer guard(&err)
	defer q.progress.outside(time.Now(), q.progress.inRuns.Load())
	b := &builder{query: q}
	op, err := b.served(n, pushed)
	if err != nil {
		return err
	}
	series, err := op.Series(ctx)
	if err != nil {
		return err
	}
	for i, origin := range op.origins() {
		if err := w.series(origin, series[i]); err != nil {
			return err
		}
	}
	w.notes(q.swapNotes(nil))
	w.listed()
	w.layout = plainLayout(n.Grid.Count())
	if p, ok := op.(*partial); ok {
		w.layout = partialLayout(&p.intake)
	}
	return op.Run(ctx, nil, func(i int, row *Row) error {
		if row.Empty() {
			return nil
		}
		return w.row(i, row)
	})
}

// originating is an operator that knows the stored labels behind its series.
type originating interface {
	Operator
	// origins returns them in the order of the series, in which they ascend. It is called once, after Series.
	origins() []labels.Labels
}

// served returns an evaluator's operator for n.
func (b *builder) served(n *plan.Node, pushed plan.Pushed) (originating, error) {
	top := n
	if pushed != plan.PushedRows {
		top = n.Children[0]
	}
	op, err := b.build(top)
	if err != nil {
		return nil, err
	}
	rows := traced{op, trace(op)}
	if pushed == plan.PushedRows {
		return rows, nil
	}
	in, err := b.intake(n, rows)
	if err != nil {
		return nil, err
	}
	if pushed == plan.PushedCandidates {
		return candidates{newTopK(in)}, nil
	}
	p := &partial{intake: in}
	p.census, _ = b.census(n, n.Grid).(*counted)
	return p, nil
}

// traced is a chain with its origins.
type traced struct {
	Operator
	find func() []labels.Labels
}

func (t traced) origins() []labels.Labels { return t.find() }

// trace prepares the operator of a chain, before Series, and returns what finds its origins afterwards.
// Series has no field for them, so that a single node does not pay for it.
func trace(op Operator) func() []labels.Labels {
	switch op := op.(type) {
	case *instant:
		return func() []labels.Labels { return labelsIn(op.set) }
	case *overSelector:
		return func() []labels.Labels { return labelsIn(op.set) }
	case *pieced:
		var origins []labels.Labels
		output := op.output
		op.output = func(stored []Series) []Series {
			for _, s := range stored {
				origins = append(origins, s.Labels)
			}
			return output(stored)
		}
		return func() []labels.Labels { return origins }
	case *mapping:
		return trace(op.child)
	case *negation:
		return trace(op.child)
	case *vectorScalar:
		return trace(op.vector)
	case *merge:
		return traceMerge(op)
	}
	panic(fmt.Errorf("%T is no operator of a chain", op))
}

func labelsIn(set Selection) []labels.Labels {
	out := make([]labels.Labels, set.Len())
	for i := range out {
		out[i] = set.Labels(i)
	}
	return out
}

// traceMerge gives series that become one the origin of the first of them that has points.
func traceMerge(m *merge) func() []labels.Labels {
	below := trace(m.child)
	child := &tapped{Operator: m.child}
	m.child = child
	return func() []labels.Labels {
		m.child = child.Operator
		origins := below()
		if m.to == nil {
			return origins
		}
		firsts := make([]labels.Labels, 0, len(m.series))
		for k, i := range child.withPoints {
			if m.to[k] == len(firsts) {
				firsts = append(firsts, origins[i])
			}
		}
		return firsts
	}
}

// tapped notes which rows of an operator have points.
type tapped struct {
	Operator
	withPoints []int32
}

func (t *tapped) Run(ctx context.Context, each Each, sink Sink) error {
	return t.Operator.Run(ctx, each, func(i int, row *Row) error {
		if !row.Empty() {
			t.withPoints = append(t.withPoints, int32(i))
		}
		return sink(i, row)
	})
}
