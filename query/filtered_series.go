package query

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/series/restrict"
)

// filteredQueryable is Filtered for lookups, exports and Prometheus's engine.
type filteredQueryable struct {
	from   storage.Queryable
	filter *restrict.Filter
}

// Querier implements storage.Queryable.
func (s filteredQueryable) Querier(mint, maxt int64) (storage.Querier, error) {
	q, err := s.from.Querier(mint, maxt)
	if err != nil {
		return nil, err
	}
	return filteredQuerier{q, s.filter}, nil
}

type filteredQuerier struct {
	from   storage.Querier
	filter *restrict.Filter
}

// Select implements storage.Querier. Limited counts the series of several alternatives as they come out.
func (q filteredQuerier) Select(ctx context.Context, sorted bool, hints *storage.SelectHints, ms ...*labels.Matcher) storage.SeriesSet {
	selectors := q.filter.Narrow(ms)
	if len(selectors) == 1 {
		return q.from.Select(ctx, sorted, hints, selectors[0]...)
	}
	sets := make([]storage.SeriesSet, len(selectors))
	for i, narrowed := range selectors {
		sets[i] = q.from.Select(withAlternativeBudget(ctx), true, hints, narrowed...)
		if sets[i].Err() != nil {
			return sets[i]
		}
	}
	limit := 0
	if hints != nil {
		limit = hints.Limit
	}
	return storage.NewMergeSeriesSet(sets, limit, func(same ...storage.Series) storage.Series { return same[0] })
}

// LabelNames implements storage.LabelQuerier.
func (q filteredQuerier) LabelNames(ctx context.Context, hints *storage.LabelHints, ms ...*labels.Matcher) (
	[]string, annotations.Annotations, error,
) {
	return q.texts(hints, ms, func(narrowed []*labels.Matcher) ([]string, annotations.Annotations, error) {
		return q.from.LabelNames(ctx, hints, narrowed...)
	})
}

// LabelValues implements storage.LabelQuerier.
func (q filteredQuerier) LabelValues(ctx context.Context, name string, hints *storage.LabelHints, ms ...*labels.Matcher) (
	[]string, annotations.Annotations, error,
) {
	return q.texts(hints, ms, func(narrowed []*labels.Matcher) ([]string, annotations.Annotations, error) {
		return q.from.LabelValues(ctx, name, hints, narrowed...)
	})
}

// texts returns the sorted union of the lists of all alternatives.
func (q filteredQuerier) texts(
	hints *storage.LabelHints, ms []*labels.Matcher, list func([]*labels.Matcher) ([]string, annotations.Annotations, error),
) (union []string, warnings annotations.Annotations, _ error) {
	selectors := q.filter.Narrow(ms)
	if len(selectors) == 1 {
		return list(selectors[0])
	}
	for _, narrowed := range selectors {
		texts, own, err := list(narrowed)
		if err != nil {
			return nil, nil, err
		}
		warnings.Merge(own)
		union = append(union, texts...)
	}
	slices.Sort(union)
	union = slices.Compact(union)
	if hints != nil && hints.Limit > 0 {
		union = union[:min(len(union), hints.Limit)]
	}
	return union, warnings, nil
}

// Close implements storage.LabelQuerier.
func (q filteredQuerier) Close() error { return q.from.Close() }
