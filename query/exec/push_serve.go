package exec

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/query/plan"
)

// Serve evaluates n, which a coordinator has marked, over the series of q.From, and sends the result in frames.
// A frame is valid until send returns. What precedes an error is sent before Serve returns it.
func (q *Query) Serve(ctx context.Context, n *plan.Node, part Part, send func(frame []byte) error) (err error) {
	defer guard(&err)
	pushed := part.Sends
	if pushed == "" || pushed != plan.PushedRows && n.Kind != plan.KindAggregate {
		return fmt.Errorf("%w: evaluators do not compute this %s", plan.ErrCorrupt, n.Kind)
	}
	w := &frameWriter{relabels: part.Combines, send: func(frame []byte) error {
		began := time.Now()
		err := send(frame)
		q.progress.busy.Add(-int64(time.Since(began)))
		return err
	}}
	err = q.serve(ctx, n, pushed, part, w)
	_, fault := errors.AsType[*PanicError](err)
	maySplit := part.Combines && !w.begun
	switch {
	case err == nil:
		w.notes(q.swapNotes(nil))
		w.end(q.Progress(), q.PerStep)
	case pushed != plan.PushedRows && needsRows(err):
		w.needsRows()
		err = nil
	case maySplit && !fault && ctx.Err() == nil:
		// One node may meet another error first, or none. Smaller parts meet the right one.
		w.notCombined(err)
		err = nil
	}
	return cmp.Or(err, w.flush())
}

func (q *Query) serve(ctx context.Context, n *plan.Node, pushed plan.Pushed, part Part, w *frameWriter) (err error) {
	defer guard(&err)
	defer q.progress.outside(time.Now(), q.progress.inRuns.Load())
	b := &builder{query: q, traced: true}
	op, err := b.served(n, pushed, part)
	if err != nil {
		return err
	}
	series, err := op.Series(ctx)
	if err != nil {
		return err
	}
	if part.Combines && needAllSeries(q.Notes()) {
		return ErrNotCombined
	}
	w.begun = true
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

// originating is an operator that knows the origins of its series.
type originating interface {
	Operator
	// origins returns them in the order of the series, in which they ascend. It is called once, after Series.
	origins() []labels.Labels
}

// served returns an evaluator's operator for n.
func (b *builder) served(n *plan.Node, pushed plan.Pushed, part Part) (originating, error) {
	op, err := b.build(rowsBelow(n, pushed))
	if err != nil {
		return nil, err
	}
	t := tracer{by: part.By, joins: joinsOf(n)}
	rows := &traced{Operator: op, find: t.trace(op), query: b.query}
	rows.ranks = t.ranks
	if pushed == plan.PushedRows && part.Combines {
		return &finished{heldRows: heldRows{query: b.query}, part: rows}, nil
	}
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
	p := &partial{intake: in, anyTerms: part.Sends != ""}
	p.census, _ = b.census(n, n.Grid).(*counted)
	return p, nil
}

// finished computes all rows of a part before it lists those with points. So it meets every reason for another attempt in time.
type finished struct {
	heldRows
	part  originating
	kept  []int32
	notes annotations.Annotations // of the rows
}

func (f *finished) Grid() Grid { return f.part.Grid() }

func (f *finished) Series(ctx context.Context) ([]Series, error) {
	series, err := f.part.Series(ctx)
	if err != nil {
		return nil, err
	}
	rows := &tapped{Operator: f.part}
	f.notes, err = f.query.aside(func() error {
		f.matrix, err = f.query.collectRows(ctx, rows, series)
		return err
	})
	if err == nil && needAllSeries(f.notes) {
		err = ErrNotCombined
	}
	f.kept = rows.withPoints
	return f.matrix.Series, err
}

func (f *finished) Run(ctx context.Context, each Each, sink Sink) error {
	f.query.note(f.notes)
	return f.heldRows.Run(ctx, each, sink)
}

func (f *finished) origins() []labels.Labels { return pick(f.part.origins(), f.kept) }
