package read

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

// LabelNames implements storage.LabelQuerier.
func (q *Querier) LabelNames(ctx context.Context, hints *storage.LabelHints, ms ...*labels.Matcher) ([]string, annotations.Annotations, error) {
	return q.searchLabels(ctx, block.LabelQuery{Names: true}, hints, ms)
}

// LabelValues implements storage.LabelQuerier.
func (q *Querier) LabelValues(ctx context.Context, name string, hints *storage.LabelHints, ms ...*labels.Matcher) ([]string, annotations.Annotations, error) {
	return q.searchLabels(ctx, block.LabelQuery{Label: name}, hints, ms)
}

// searchLabels merges the sorted answers of the memory and of each generation in the range.
func (q *Querier) searchLabels(ctx context.Context, query block.LabelQuery, hints *storage.LabelHints, ms []*labels.Matcher) ([]string, annotations.Annotations, error) {
	query.Matchers, query.Text = index.PrepareUntil(ctx.Err, ms), index.MatchersText(ms)
	if hints != nil {
		query.Limit = max(hints.Limit, 0)
	}
	query.Memory = series.NewLease(ctx)
	all := stringUnion{limit: query.Limit, memory: query.Memory}
	// A dashboard asks whether a metric has some series, as the values of its name. One generation can tell that.
	namesValue := func(m *labels.Matcher) bool { return m.Name == query.Label && m.Type == labels.MatchEqual }
	hasOneValue := !query.Names && slices.ContainsFunc(ms, namesValue)
	for _, from := range append(q.outlasting(), q) {
		if query.Names && len(ms) > 0 && from.expiry.Last > from.maxt { // some series have expired
			names, err := from.selectedNames(ctx, ms)
			if err != nil {
				return nil, nil, err
			}
			all.push(names)
			continue
		}
		expected := Expected{Matchers: ms, Labels: []string{query.Label}, Names: query.Names, IndexOnly: true}
		if err := from.expect(ctx, from.readers, span{math.MinInt64, math.MaxInt64}, expected); err != nil {
			return nil, nil, err
		}
		for i := range from.readers {
			if err := ctx.Err(); err != nil {
				return nil, nil, err
			}
			if !query.Names && len(ms) > 0 {
				query.Activity = from.activity(&from.readers[i], from.mint, from.maxt)
			}
			lasting := query
			hidden, suffix := from.expiredIn(&from.readers[i])
			lasting.Hidden = hidden
			lasting.Text += suffix
			found, err := from.readers[i].SearchLabels(ctx, lasting, q.storage.Facts)
			if err := from.tolerate(err, from.readers[i].held.ID, DamagedIndex); err != nil {
				return nil, nil, err
			}
			all.push(found)
			if hasOneValue && len(found) > 0 {
				return slices.Clone(all.sorted()), q.Warnings(), nil
			}
		}
		found, err := from.memoryLabels(ctx, query, ms)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, nil, err
		}
		all.push(found)
	}
	return slices.Clone(all.sorted()), q.Warnings(), nil
}

// selectedNames finds label names by listing the series.
func (q *Querier) selectedNames(ctx context.Context, ms []*labels.Matcher) ([]string, error) {
	s, err := q.selectSeries(ctx, q.mint, q.maxt, ms)
	if err != nil {
		return nil, err
	}
	defer s.memory.Release()
	names := map[string]struct{}{}
	for _, e := range s.entries {
		e.labels.Range(func(l labels.Label) { names[l.Name] = struct{}{} })
	}
	return slices.Sorted(maps.Keys(names)), nil
}

// memoryLabels answers a query from the series in memory.
func (q *Querier) memoryLabels(ctx context.Context, query block.LabelQuery, ms []*labels.Matcher) (found []string, err error) {
	epochs, table := q.memory(q.mint, q.maxt), q.storage.Series
	if len(epochs) == 0 {
		return nil, nil
	}
	search := q.memoryQuery(epochs, q.mint, q.maxt, ms)
	search.Limit = query.Limit
	search.Ended = ctx.Err
	if len(ms) == 0 {
		search.InRange = nil
	}
	if query.Names {
		return table.SearchNames(search), nil
	}
	search.Fits = func(values, textBytes int) bool {
		err = query.Memory.Borrow(int64(values*listedTextBytes + textBytes))
		return err == nil
	}
	found = table.SearchValues(search, query.Label)
	return found, err
}

// stringUnion merges sorted lists without changing them. Each list on its stack is over
// twice as long as the next, so a string is copied a logarithmic number of times.
type stringUnion struct {
	stack [][]string
	limit int // how many of the first strings are wanted; 0 means all

	memory  *series.Lease // that the lists were charged to
	settled int64         // what it held after the last count of the stack
}

// listedTextBytes is what a string takes besides its text, in a list and its merged copies.
const listedTextBytes = 48

// settle gives back the memory of the strings that merges have dropped. It counts only when the
// charge has grown by a quarter.
func (u *stringUnion) settle() {
	if u.memory.Held() <= u.settled+u.settled/4 {
		return
	}
	var bytes int64
	for _, list := range u.stack {
		for _, text := range list {
			bytes += int64(listedTextBytes + len(text))
		}
	}
	u.memory.ShrinkTo(bytes)
	u.settled = u.memory.Held()
}

func (u *stringUnion) push(list []string) {
	defer u.settle()
	if len(list) == 0 {
		return
	}
	list = firstOf(list, u.limit)
	for n := len(u.stack); n > 0 && len(u.stack[n-1]) <= 2*len(list); n-- {
		list, u.stack = mergeStrings(u.stack[n-1], list), slices.Delete(u.stack, n-1, n)
		if u.limit > 0 && len(list) > u.limit {
			list = slices.Clone(list[:u.limit]) // frees the strings behind
		}
	}
	u.stack = append(u.stack, list)
}

func (u *stringUnion) sorted() (all []string) {
	for _, list := range slices.Backward(u.stack) {
		all = firstOf(mergeStrings(list, all), u.limit)
	}
	return all
}

// firstOf cuts a list to a limit, unless that is 0.
func firstOf[T any](list []T, limit int) []T {
	if limit > 0 && len(list) > limit {
		return list[:limit]
	}
	return list
}

func mergeStrings(x, y []string) []string {
	if len(y) == 0 || slices.Equal(x, y) {
		return x
	}
	out := make([]string, 0, len(x)+len(y))
	for len(x) > 0 && len(y) > 0 {
		switch c := strings.Compare(x[0], y[0]); {
		case c < 0:
			out, x = append(out, x[0]), x[1:]
		case c > 0:
			out, y = append(out, y[0]), y[1:]
		default:
			y = y[1:]
		}
	}
	return append(append(out, x...), y...)
}
