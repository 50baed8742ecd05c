package read

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/index"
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
	query.Matchers, query.Text = index.Prepare(ms), matchersText(ms)
	var all stringUnion
	for _, from := range append(q.outlasting(), q) {
		if query.Names && len(ms) > 0 && from.expiry.Last > from.maxt { // some series have expired
			names, err := from.selectedNames(ctx, ms)
			if err != nil {
				return nil, nil, err
			}
			all.push(names)
			continue
		}
		for i := range from.readers {
			if err := ctx.Err(); err != nil {
				return nil, nil, err
			}
			found, err := from.readers[i].SearchLabels(ctx, query, q.storage.Facts)
			if err := from.tolerate(err, from.readers[i].held.ID, DamagedIndex); err != nil {
				return nil, nil, err
			}
			all.push(found)
		}
		all.push(from.memoryLabels(query, ms))
	}
	limited, _ := hints.ApplyLimit(slices.Clone(all.sorted()))
	return limited, q.Warnings(), nil
}

// selectedNames finds label names by listing the series.
func (q *Querier) selectedNames(ctx context.Context, ms []*labels.Matcher) ([]string, error) {
	s, err := q.selectSeries(ctx, q.mint, q.maxt, ms)
	if err != nil {
		return nil, err
	}
	names := map[string]struct{}{}
	for _, e := range s.entries {
		e.labels.Range(func(l labels.Label) { names[l.Name] = struct{}{} })
	}
	return slices.Sorted(maps.Keys(names)), nil
}

// memoryLabels answers a query from the series in memory.
func (q *Querier) memoryLabels(query block.LabelQuery, ms []*labels.Matcher) []string {
	epochs, table := q.memory(q.mint, q.maxt), q.storage.Series
	if len(epochs) == 0 {
		return nil
	}
	since := uint32(epochs[0].ID)
	if len(ms) == 0 {
		set := map[string]struct{}{}
		if query.Names {
			table.LabelNames(q.tenant, since, set)
		} else {
			table.LabelValues(q.tenant, query.Label, since, set)
		}
		return slices.Sorted(maps.Keys(set))
	}
	search := index.LabelQuery{Tenant: q.tenant, Matchers: ms, Since: since, InRange: func(refs []index.Ref, marked []bool) {
		for _, e := range slices.Backward(epochs) {
			e.MarkOverlapping(refs, q.mint, q.maxt, marked)
		}
	}}
	if query.Names {
		return table.SearchNames(search)
	}
	return table.SearchValues(search, query.Label)
}

// stringUnion merges sorted lists without changing them. Each list on its stack is over
// twice as long as the next, so a string is copied a logarithmic number of times.
type stringUnion struct{ stack [][]string }

func (u *stringUnion) push(list []string) {
	if len(list) == 0 {
		return
	}
	for n := len(u.stack); n > 0 && len(u.stack[n-1]) <= 2*len(list); n-- {
		list, u.stack = mergeStrings(u.stack[n-1], list), u.stack[:n-1]
	}
	u.stack = append(u.stack, list)
}

func (u *stringUnion) sorted() (all []string) {
	for _, list := range slices.Backward(u.stack) {
		all = mergeStrings(list, all)
	}
	return all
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
