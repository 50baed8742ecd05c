package source

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/merge"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/read"
)

func joinQueriers(live storage.Querier, layers []*read.Querier) storage.Querier {
	var parts []storage.Querier
	for _, layer := range layers {
		parts = append(parts, part{layer})
	}
	parts = append(parts, part{live}) // It selects last: see selectIn.
	return storage.NewMergeQuerier(parts, nil, merge.Versions)
}

// part is one of several queriers. query.Limited counts the series of their union.
type part struct{ storage.Querier }

func (p part) Select(ctx context.Context, sorted bool, hints *storage.SelectHints, ms ...*labels.Matcher) storage.SeriesSet {
	return p.Querier.Select(query.WithPartBudget(ctx), sorted, hints, ms...)
}

// localList is a live querier whose answers say that they lack the archive.
type localList struct{ storage.Querier }

func (l localList) LabelNames(ctx context.Context, hints *storage.LabelHints, ms ...*labels.Matcher) (
	[]string, annotations.Annotations, error,
) {
	names, notes, err := l.Querier.LabelNames(ctx, hints, ms...)
	return names, notes.Add(ErrListsLocalDays), err
}

func (l localList) LabelValues(ctx context.Context, name string, hints *storage.LabelHints, ms ...*labels.Matcher) (
	[]string, annotations.Annotations, error,
) {
	values, notes, err := l.Querier.LabelValues(ctx, name, hints, ms...)
	return values, notes.Add(ErrListsLocalDays), err
}

func (l localList) Select(ctx context.Context, sorted bool, hints *storage.SelectHints, ms ...*labels.Matcher) storage.SeriesSet {
	return localSet{l.Querier.Select(ctx, sorted, hints, ms...)}
}

type localSet struct{ storage.SeriesSet }

func (s localSet) Warnings() annotations.Annotations {
	notes := s.SeriesSet.Warnings()
	return notes.Add(ErrListsLocalDays)
}

// exemplars implements storage.ExemplarQueryable, and with a context storage.ExemplarQuerier.
type exemplars struct {
	tenant Tenant
	live   storage.ExemplarQueryable
	ctx    context.Context
}

func (x exemplars) ExemplarQuerier(ctx context.Context) (storage.ExemplarQuerier, error) {
	x.ctx = ctx
	return x, nil
}

func (x exemplars) Select(start, end int64, matchers ...[]*labels.Matcher) (all []exemplar.QueryResult, _ error) {
	add := func(from storage.ExemplarQueryable) error {
		q, err := from.ExemplarQuerier(x.ctx)
		if err != nil {
			return err
		}
		found, err := q.Select(start, end, matchers...)
		all = joinExemplars(all, found)
		return err
	}
	if err := add(x.live); err != nil {
		return nil, err
	}
	layers, err := x.tenant.attach(nil, start, end)
	if err != nil {
		return nil, err
	}
	for _, layer := range layers {
		if err := add(read.NewExemplarQueryable(opened{layer}, x.tenant.ID)); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// opened implements read.Opener with one querier.
type opened struct{ querier *read.Querier }

func (o opened) Querier(series.TenantID, int64, int64) (*read.Querier, error) { return o.querier, nil }

// joinExemplars merges two lists in the order that one storage would give.
func joinExemplars(a, b []exemplar.QueryResult) (joined []exemplar.QueryResult) {
	if len(a) == 0 {
		return b
	}
	all := append(a, b...)
	slices.SortFunc(all, func(x, y exemplar.QueryResult) int { return labels.Compare(x.SeriesLabels, y.SeriesLabels) })
	for _, r := range all {
		last := len(joined) - 1
		if last < 0 || !labels.Equal(joined[last].SeriesLabels, r.SeriesLabels) {
			joined = append(joined, r)
			continue
		}
		both := append(joined[last].Exemplars, r.Exemplars...)
		slices.SortFunc(both, compareExemplars)
		joined[last].Exemplars = slices.CompactFunc(both, func(x, y exemplar.Exemplar) bool { return compareExemplars(x, y) == 0 })
	}
	return joined
}

func compareExemplars(a, b exemplar.Exemplar) int {
	if a.Ts != b.Ts {
		return cmp.Compare(a.Ts, b.Ts)
	}
	return cmp.Or(
		bytes.Compare(series.AppendLabels(nil, a.Labels), series.AppendLabels(nil, b.Labels)),
		cmp.Compare(math.Float64bits(a.Value), math.Float64bits(b.Value)),
	)
}
