package across

import (
	"context"
	"errors"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"
)

type querier struct {
	storage.Querier
	tenant string
}

// queriers implements storage.Querier.
type queriers []querier

// Querier implements storage.Queryable.
func (all tenants) Querier(mint, maxt int64) (storage.Querier, error) {
	opened := make(queriers, 0, len(all))
	for _, t := range all {
		q, err := t.Source.Queryable.Querier(mint, maxt)
		if err != nil {
			_ = opened.Close() // They have read nothing.
			return nil, err
		}
		opened = append(opened, querier{q, t.Name})
	}
	return opened, nil
}

// Select implements storage.Querier. It holds all series, since their new labels have another order.
func (all queriers) Select(ctx context.Context, _ bool, hints *storage.SelectHints, ms ...*labels.Matcher) storage.SeriesSet {
	var l labeler
	joined := &seriesSet{at: -1}
	for _, q := range all {
		if !chooses(ms, q.tenant) {
			continue
		}
		set := q.Select(ctx, true, hints, storedSelector(ms)...)
		for set.Next() {
			s := set.At()
			joined.series = append(joined.series, labeled{s, l.label(q.tenant, s.Labels())})
			if err := l.charge(ctx); err != nil {
				return storage.ErrSeriesSet(err)
			}
		}
		if err := set.Err(); err != nil {
			return storage.ErrSeriesSet(err)
		}
		joined.sets = append(joined.sets, set)
	}
	slices.SortFunc(joined.series, func(a, b labeled) int { return labels.Compare(a.labels, b.labels) })
	return joined
}

// LabelNames implements storage.LabelQuerier.
func (all queriers) LabelNames(ctx context.Context, hints *storage.LabelHints, ms ...*labels.Matcher) (
	[]string, annotations.Annotations, error,
) {
	return all.texts(ms, func(q querier) (shown []string, _ annotations.Annotations, _ error) {
		names, warnings, err := q.LabelNames(ctx, hints, storedMatchers(ms)...)
		for _, name := range names {
			shown = append(shown, shownName(name))
		}
		if len(shown) > 0 {
			shown = append(shown, Label)
		}
		return shown, warnings, err
	})
}

// LabelValues implements storage.LabelQuerier. A tenant is a value of Label if it has a series that satisfies ms.
func (all queriers) LabelValues(ctx context.Context, name string, hints *storage.LabelHints, ms ...*labels.Matcher) (
	[]string, annotations.Annotations, error,
) {
	return all.texts(ms, func(q querier) ([]string, annotations.Annotations, error) {
		if name != Label {
			return q.LabelValues(ctx, storedName(name), hints, storedMatchers(ms)...)
		}
		names, warnings, err := q.LabelNames(ctx, &storage.LabelHints{Limit: 1}, storedMatchers(ms)...)
		if len(names) == 0 {
			return nil, warnings, err
		}
		return []string{q.tenant}, warnings, err
	})
}

// texts returns the sorted union of the lists of the tenants that ms choose.
func (all queriers) texts(ms []*labels.Matcher, list func(querier) ([]string, annotations.Annotations, error)) (
	union []string, warnings annotations.Annotations, _ error,
) {
	for _, q := range all {
		if !chooses(ms, q.tenant) {
			continue
		}
		texts, own, err := list(q)
		if err != nil {
			return nil, nil, err
		}
		warnings.Merge(own)
		union = append(union, texts...)
	}
	slices.Sort(union)
	return slices.Compact(union), warnings, nil
}

// Close implements storage.LabelQuerier.
func (all queriers) Close() (err error) {
	for _, q := range all {
		err = errors.Join(err, q.Close())
	}
	return err
}

// labeled implements storage.Series.
type labeled struct {
	storage.SampleIterable
	labels labels.Labels
}

// Labels implements storage.Series.
func (s labeled) Labels() labels.Labels { return s.labels }

// seriesSet implements storage.SeriesSet.
type seriesSet struct {
	series []labeled
	sets   []storage.SeriesSet // They find damage while their series are read.
	at     int
}

// Next implements storage.SeriesSet.
func (s *seriesSet) Next() bool {
	s.at++
	return s.at < len(s.series)
}

// At implements storage.SeriesSet.
func (s *seriesSet) At() storage.Series { return s.series[s.at] }

// Err implements storage.SeriesSet.
func (s *seriesSet) Err() error { return nil }

// Warnings implements storage.SeriesSet.
func (s *seriesSet) Warnings() (warnings annotations.Annotations) {
	for _, set := range s.sets {
		warnings.Merge(set.Warnings())
	}
	return warnings
}
