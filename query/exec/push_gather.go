package exec

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/query/plan"
)

// gathered is the rows of all evaluators in the order of their origins. It keeps their
// labels and a frame of each evaluator: the rows stream through.
type gathered struct {
	query  *Query
	pusher Pusher
	node   *plan.Node
	part   Part
	layout rowLayout
	// tentative says that the operator above calls count or discard.
	tentative bool

	replies Replies
	readers []*frameReader
	order   []remoteSeries
	charged int64 // bytes of labels
}

// remoteSeries is a series of an evaluator.
type remoteSeries struct {
	Series
	origin           labels.Labels
	evaluator, index int32
}

// remoteSeriesBytes is what a series counts for in memory, besides its origin.
const remoteSeriesBytes = 160

func (g *gathered) Grid() Grid { return g.node.Grid }

func (g *gathered) Series(ctx context.Context) (_ []Series, err error) {
	if g.replies, err = g.pusher.Push(ctx, g.node, g.part); err != nil {
		return nil, storageError(ctx, err)
	}
	lists := make([][]remoteSeries, g.replies.Evaluators())
	if len(lists) == 0 && g.part.Combines { // Nobody would report a bad argument.
		return nil, ErrNotCombined
	}
	for k := range lists {
		r := &frameReader{next: func() ([]byte, error) { return g.next(ctx, k) }, layout: g.layout}
		g.readers = append(g.readers, r)
		err := r.list(func(origin labels.Labels, s Series) error {
			lists[k] = append(lists[k], remoteSeries{s, origin, int32(k), int32(len(lists[k]))})
			size := int64(len(encoded(origin)) + remoteSeriesBytes)
			if g.part.Combines {
				size += int64(len(encoded(s.Labels)))
			}
			g.charged += size
			return g.query.Memory.Take(size)
		})
		if err != nil {
			return nil, err
		}
	}
	g.note()
	g.order = byOrigin(lists)
	series := make([]Series, len(g.order))
	for i, s := range g.order {
		otherShard := i > 0 && s.evaluator != g.order[i-1].evaluator
		// A census without groups names no origin.
		if otherShard && !s.origin.IsEmpty() && labels.Equal(s.origin, g.order[i-1].origin) {
			return nil, fmt.Errorf("two shards evaluate the series %s", s.origin)
		}
		series[i] = s.Series
	}
	return series, nil
}

// note passes on the annotations that were read. Of equal ones the last in the query gives the position,
// whichever evaluator has its series.
func (g *gathered) note() {
	var notes []error
	for _, r := range g.readers {
		notes = append(notes, r.takeNotes().AsErrors()...)
	}
	slices.SortStableFunc(notes, func(a, b error) int { return int(positionOf(a).End - positionOf(b).End) })
	for _, note := range notes {
		g.query.noteError(note)
	}
}

// next waits for a frame. The wait does not count as work.
func (g *gathered) next(ctx context.Context, evaluator int) ([]byte, error) {
	defer g.query.progress.ran(time.Now())
	frame, err := g.replies.Next(evaluator)
	if end := ended(ctx); end != nil {
		return nil, end
	}
	return frame, err
}

// byOrigin merges lists whose origins ascend.
func byOrigin(lists [][]remoteSeries) []remoteSeries {
	switch len(lists) {
	case 0:
		return nil
	case 1:
		return lists[0]
	}
	a, b := byOrigin(lists[:len(lists)/2]), byOrigin(lists[len(lists)/2:])
	out := make([]remoteSeries, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		if labels.Compare(b[0].origin, a[0].origin) < 0 {
			a, b = b, a
		}
		out = append(out, a[0])
		a = a[1:]
	}
	return append(append(out, a...), b...)
}

func (g *gathered) Run(ctx context.Context, each Each, sink Sink) error {
	// Of equal annotations the last gives the position, and the part comes before the operators above it.
	q := g.query
	above, err := q.aside(func() error { return g.run(ctx, each, sink) })
	g.note()
	q.note(above)
	if !g.tentative {
		g.count()
	}
	return err
}

func (g *gathered) run(ctx context.Context, each Each, sink Sink) error {
	w := &Worker{}
	defer w.count(g.query)
	var row Row
	for i, s := range g.order {
		w.used = 0
		found, err := g.readers[s.evaluator].row(int(s.index), w, &row)
		if err == nil && found {
			err = ended(ctx)
		}
		if err == nil && found {
			err = give(w, i, &row, each, sink)
		}
		if err != nil {
			return err
		}
	}
	for _, r := range g.readers {
		if err := r.finish(); err != nil {
			return err
		}
	}
	return nil
}

// count adds what the evaluators did to the query's figures.
func (g *gathered) count() {
	q := g.query
	for _, r := range g.readers {
		q.samples.Add(r.did.Samples)
		q.progress.decoded.Add(r.did.Decoded)
		q.progress.windows.Add(r.did.Windows)
		q.progress.rows.Add(r.did.Rows)
		q.progress.rowsAll.Add(r.did.Rows)
		q.progress.busy.Add(int64(r.did.Busy))
		q.progress.peak.Store(max(q.progress.peak.Load(), r.did.Peak))
		for step := range min(len(q.PerStep), len(r.perStep)) {
			q.PerStep[step] += r.perStep[step]
		}
	}
	g.readers = nil
	g.order = nil
}

// discard ends an attempt that counts for nothing.
func (g *gathered) discard() {
	if g.replies != nil {
		g.replies.Discard()
	}
	g.query.Memory.Give(g.charged)
	g.readers = nil
	g.order = nil
}
