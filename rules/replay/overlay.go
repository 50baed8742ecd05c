package replay

import (
	"cmp"
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"
)

// overlay reads computed recordings in place of their stored series.
type overlay struct {
	storage.Querier
	recordings []*recording
}

// Select implements storage.Querier.
func (o overlay) Select(ctx context.Context, sorted bool, hints *storage.SelectHints, selector ...*labels.Matcher) storage.SeriesSet {
	selected := slices.DeleteFunc(slices.Clone(o.recordings), func(rec *recording) bool { return !rec.selectedBy(selector) })
	if len(selected) == 0 {
		return o.Querier.Select(ctx, sorted, hints, selector...)
	}
	byLabels := map[string]promql.Series{}
	for _, rec := range selected {
		for key, s := range rec.series {
			if labels.Selector(selector).Matches(s.Metric) {
				byLabels[key] = joined(byLabels[key], s.Series)
			}
		}
	}
	computed := &computedSet{}
	for _, s := range byLabels {
		computed.series = append(computed.series, s)
	}
	slices.SortFunc(computed.series, func(a, b promql.Series) int { return labels.Compare(a.Metric, b.Metric) })
	if slices.ContainsFunc(selected, func(rec *recording) bool { return rec.answers(selector) }) {
		return computed
	}
	others := unreplacedSet{o.Querier.Select(ctx, true, hints, selector...), selected}
	return storage.NewMergeSeriesSet([]storage.SeriesSet{computed, others}, 0, storage.ChainedSeriesMerge)
}

// joined merges what two rules record under the same labels. As in the storage, the greater value of a time wins.
func joined(a, b promql.Series) promql.Series {
	if a.Metric.IsEmpty() {
		return b
	}
	floats, histograms := slices.Concat(a.Floats, b.Floats), slices.Concat(a.Histograms, b.Histograms)
	slices.SortFunc(floats, func(p, q promql.FPoint) int { return cmp.Or(cmp.Compare(p.T, q.T), cmp.Compare(q.F, p.F)) })
	slices.SortStableFunc(histograms, func(p, q promql.HPoint) int { return cmp.Compare(p.T, q.T) })
	a.Histograms = slices.CompactFunc(histograms, func(p, q promql.HPoint) bool { return p.T == q.T })
	floats = slices.CompactFunc(floats, func(p, q promql.FPoint) bool { return p.T == q.T })
	a.Floats = slices.DeleteFunc(floats, func(p promql.FPoint) bool {
		_, taken := slices.BinarySearchFunc(a.Histograms, p.T, func(h promql.HPoint, at int64) int { return cmp.Compare(h.T, at) })
		return taken
	})
	return a
}

type computedSet struct {
	series []promql.Series
	read   int
}

func (s *computedSet) Next() bool {
	s.read++
	return s.read <= len(s.series)
}

func (s *computedSet) At() storage.Series              { return promql.NewStorageSeries(s.series[s.read-1]) }
func (*computedSet) Err() error                        { return nil }
func (*computedSet) Warnings() annotations.Annotations { return nil }

// unreplacedSet leaves out the stored results of some recordings.
type unreplacedSet struct {
	storage.SeriesSet
	recordings []*recording
}

func (s unreplacedSet) Next() bool {
	for s.SeriesSet.Next() {
		if !slices.ContainsFunc(s.recordings, func(rec *recording) bool { return rec.replaces(s.At().Labels()) }) {
			return true
		}
	}
	return false
}
