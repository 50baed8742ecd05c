package query

import (
	"context"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/series"
)

// Limited returns a view of storage whose selectors read on parts of budget.
// Series are counted as they come out, so that the limit also holds for storage
// that charges nothing.
func Limited(from storage.Queryable, budget *Budget) storage.Queryable {
	return storage.QueryableFunc(func(mint, maxt int64) (storage.Querier, error) {
		q, err := from.Querier(mint, maxt)
		if err != nil {
			return nil, err
		}
		return &limitedQuerier{Querier: q, budget: budget}, nil
	})
}

type limitedQuerier struct {
	storage.Querier
	budget *Budget
	late   *annotations.Annotations // see lateWarningsKey; nil outside Prometheus's engine
	sets   []storage.SeriesSet      // whose warnings go there
}

// lateWarningsKey names the annotations in a context to which a querier adds its warnings when it
// closes. Prometheus's engine takes a set's warnings before it reads any sample, and storage finds
// damaged samples only while it reads them.
type lateWarningsKey struct{}

func (q *limitedQuerier) Select(ctx context.Context, sorted bool, hints *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	if hints != nil && (hints.Func == "absent" || hints.Func == "absent_over_time") {
		exec.SortMatchers(matchers) // in place: Prometheus's engine takes the result's labels from them
	}
	part := &selectorBudget{whole: q.budget, matchers: matchers}
	if hints != nil && hints.Func != "series" { // A list of series reads no samples.
		part.work = workPerSeries(hints.Start, hints.End)
	}
	set := q.Querier.Select(series.WithBudget(ctx, part), sorted, hints, matchers...)
	if late, ok := ctx.Value(lateWarningsKey{}).(*annotations.Annotations); ok {
		q.late = late
		q.sets = append(q.sets, set)
	}
	return &limitedSet{set: set, budget: part, copied: q.late != nil}
}

func (q *limitedQuerier) Close() error {
	for _, set := range q.sets {
		q.late.Merge(set.Warnings())
	}
	return q.Querier.Close()
}

// engineCopies is how many copies of a series's labels Prometheus's engine holds at a time: an
// operator's input, and its output or signature. The engine counts none of them.
const engineCopies = 2

// limitedSet ends a set once it has given more series than its selector may read.
type limitedSet struct {
	set    storage.SeriesSet
	budget *selectorBudget
	copied bool // Prometheus's engine reads the set
	seen   int64
	err    error
}

func (s *limitedSet) Next() bool {
	if s.err != nil || !s.set.Next() {
		return false
	}
	s.seen++
	s.err = s.budget.within(s.seen)
	if s.err == nil && s.seen > s.budget.charged.Load() {
		s.budget.charged.Store(s.seen)
		s.budget.whole.series.Add(1)
		s.err = s.budget.whole.Hold(seriesBytes)
	}
	if s.err == nil && s.copied {
		s.err = s.budget.Borrow(engineCopies * int64(s.set.At().Labels().ByteSize()))
	}
	return s.err == nil
}

func (s *limitedSet) At() storage.Series { return s.set.At() }

func (s *limitedSet) Err() error {
	if s.err != nil {
		return s.err
	}
	return s.set.Err()
}

func (s *limitedSet) Warnings() annotations.Annotations { return s.set.Warnings() }
