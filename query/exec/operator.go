package exec

import (
	"context"
	"sync"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/schema"
)

// Series says what a row belongs to.
type Series struct {
	Labels labels.Labels
	// DropName says that the metric name goes at the end of the query, if names
	// are removed late (Query.DelayedNames).
	DropName bool
}

// withoutName returns s as the result of an operation that drops the name.
func (q *Query) withoutName(s Series) Series {
	s.DropName = true
	if !q.DelayedNames {
		s.Labels = s.Labels.DropReserved(schema.IsMetadataLabel)
	}
	return s
}

// Each works on a row of series i, in parallel with others, in no order. It may
// change the row in place, and point it to memory of the worker (Worker.Floats).
type Each func(w *Worker, i int, row *Row) error

// Sink takes the row of series i, in order of i, from one goroutine at a time.
// The row is void when it returns. Rows without points may be left out.
type Sink func(i int, row *Row) error

// Operator computes the series of an expression on a grid.
type Operator interface {
	// Series returns the label sets in the order of the rows. It is called once,
	// before Run. Some may turn out to have no point.
	Series(ctx context.Context) ([]Series, error)
	// Run computes the rows: each, if it is not nil, sees every row first, then
	// sink. It is called at most once.
	Run(ctx context.Context, each Each, sink Sink) error
	// Grid is that of the rows.
	Grid() Grid
}

// chain returns an Each that calls a and then b, either of which may be nil.
func chain(a, b Each) Each {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	}
	return func(w *Worker, i int, row *Row) error {
		if err := a(w, i, row); err != nil {
			return err
		}
		return b(w, i, row)
	}
}

// Matrix is the result of an operator, held in memory.
type Matrix struct {
	Grid   Grid
	Series []Series
	Rows   []packedRow // of Series; those without points are left out of both
	memory floats
	held   holding
}

// release gives the memory back: nobody looks at the rows any more.
func (m *Matrix) release(q *Query) {
	m.held.release(q)
	m.memory.release()
	m.Rows = nil
}

// collect runs op and keeps its rows that have points, in order. The memory is
// charged to the query until Matrix.release, or until the query ends.
func (q *Query) collect(ctx context.Context, op Operator) (*Matrix, error) {
	series, err := op.Series(ctx)
	if err != nil {
		return nil, err
	}
	return q.collectRows(ctx, op, series)
}

// collectRows is collect for an operator that has told its series.
func (q *Query) collectRows(ctx context.Context, op Operator, series []Series) (*Matrix, error) {
	m := &Matrix{Grid: op.Grid()}
	err := op.Run(ctx, nil, func(i int, row *Row) error {
		kept, points := pack(row, m.memory.take)
		if points == 0 {
			return nil
		}
		if err := m.held.hold(q, points, 0); err != nil {
			return err
		}
		if len(m.Rows) == cap(m.Rows) { // append grows a long slice by a quarter, and so copies it five times over.
			room := min(len(series)-i, max(4*rowsAtFirst, 3*len(m.Rows)))
			m.Series = append(make([]Series, 0, len(m.Rows)+room), m.Series...)
			m.Rows = append(make([]packedRow, 0, len(m.Rows)+room), m.Rows...)
		}
		m.Series, m.Rows = append(m.Series, series[i]), append(m.Rows, kept)
		return nil
	})
	m.held.finish(q)
	return m, err
}

// scalar runs op, which must be of scalar type, and returns its values.
func (q *Query) scalar(ctx context.Context, op Operator) ([]float64, error) {
	if _, err := op.Series(ctx); err != nil {
		return nil, err
	}
	values := make([]float64, op.Grid().Count())
	err := op.Run(ctx, nil, func(_ int, row *Row) error {
		copy(values, row.Floats)
		return nil
	})
	return values, err
}

// floats hands out slices of allocations that grow. Its zero value is ready.
type floats struct {
	free  []float64
	taken int
	pages []*floatsPage // that free was cut from
}

// floatsPage is what floats allocates once there are many.
type floatsPage [8192]float64

// freeFloats are the pages that queries leave to the next.
var freeFloats = sync.Pool{New: func() any { return new(floatsPage) }}

// take returns n floats with undefined contents.
func (f *floats) take(n int) []float64 {
	if len(f.free) < n {
		if most := len(floatsPage{}); n <= most/2 && f.taken > most/8 {
			page := freeFloats.Get().(*floatsPage)
			f.pages, f.free = append(f.pages, page), page[:]
		} else {
			f.free = make([]float64, max(n, min(f.taken, most/2)))
		}
	}
	f.taken += n
	out := f.free[:n:n]
	f.free = f.free[n:]
	return out
}

// release leaves the memory to others: nobody looks at the floats any more. Without it
// the collector takes them.
func (f *floats) release() {
	for _, page := range f.pages {
		freeFloats.Put(page)
	}
	*f = floats{}
}
