package query

import (
	"context"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/series"
)

// Newest returns, for each selector, the newest sample within the asked times of each series, in label
// order. It leaves out a series whose newest sample is a stale marker.
func Newest(ctx context.Context, from storage.Queryable, budget *Budget, asked plan.Source, selectors [][]*labels.Matcher) (
	[]promql.Vector, annotations.Annotations, error,
) {
	columns, ok := from.(Columnar)
	if !ok || len(selectors) == 0 {
		return newestOfIterators(ctx, Limited(from, budget), asked, selectors)
	}
	view, err := ColumnsOf(columns, asked.Min, asked.Max, selectors)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = view.Close() }() // It was only read.
	found := make([]promql.Vector, len(selectors))
	for i, ms := range selectors {
		charged := series.WithBudget(ctx, &selectorBudget{whole: budget, matchers: ms})
		if found[i], err = newestOfColumns(charged, view, asked, ms); err != nil {
			return nil, nil, err
		}
	}
	return found, view.Warnings(), nil
}

func newestOfColumns(ctx context.Context, view exec.Querier, asked plan.Source, ms []*labels.Matcher) (promql.Vector, error) {
	selection, err := view.Select(ctx, asked.Min, asked.Max, ms)
	if err != nil {
		return nil, err
	}
	reader := selection.Reader()
	defer reader.Close()
	found := make(promql.Vector, 0, selection.Len())
	for i := range selection.Len() {
		last, ok, err := lastSample(ctx, reader, i, asked)
		if err != nil {
			return nil, err
		}
		if !ok {
			continue
		}
		s := promql.Sample{Metric: selection.Labels(i), T: last.Time}
		if last.Histogram == nil {
			s.F = math.Float64frombits(last.Bits)
		} else if s.H, err = last.FloatHistogram(); err != nil {
			return nil, err
		}
		found = append(found, s)
	}
	return slices.DeleteFunc(found, isStaleSample), nil
}

// lastSample returns the last sample of series i, if it has one.
func lastSample(ctx context.Context, reader exec.Reader, i int, asked plan.Source) (chunks.Sample, bool, error) {
	if r, ok := reader.(exec.LastReader); ok {
		t, v, h, ok, err := r.Last(ctx, i, asked.Min-1, asked.Max)
		return chunks.Sample{Time: t, Bits: math.Float64bits(v), Histogram: h}, ok, err
	}
	c, err := reader.Read(ctx, i)
	if err != nil || c.Len() == 0 {
		return chunks.Sample{}, false, err
	}
	f, h := len(c.Times)-1, len(c.Histograms)-1
	if f < 0 || h >= 0 && c.Histograms[h].Time > c.Times[f] {
		return c.Histograms[h], true, nil
	}
	return chunks.FloatSample(c.Times[f], c.Values[f]), true, nil
}

// newestOfIterators is Newest for storage without columns.
func newestOfIterators(ctx context.Context, from storage.Queryable, asked plan.Source, selectors [][]*labels.Matcher) (
	found []promql.Vector, warnings annotations.Annotations, _ error,
) {
	q, err := from.Querier(asked.Min, asked.Max)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = q.Close() }() // It was only read.
	for _, ms := range selectors {
		var samples promql.Vector
		set := q.Select(ctx, true, &storage.SelectHints{Start: asked.Min, End: asked.Max}, ms...)
		for ctx.Err() == nil && set.Next() {
			s := promql.Sample{F: math.Float64frombits(value.StaleNaN)}
			it := set.At().Iterator(nil)
			for kind := it.Seek(asked.Min); kind != chunkenc.ValNone && it.AtT() <= asked.Max; kind = it.Next() {
				s = promql.Sample{}
				if kind == chunkenc.ValFloat {
					s.T, s.F = it.At()
				} else {
					s.T, s.H = it.AtFloatHistogram(nil)
				}
			}
			if err := it.Err(); err != nil {
				return nil, nil, err
			}
			s.Metric = set.At().Labels().Copy() // The sample outlives the querier.
			samples = append(samples, s)
		}
		if err := set.Err(); err != nil {
			return nil, nil, err
		}
		warnings.Merge(set.Warnings())
		found = append(found, slices.DeleteFunc(samples, isStaleSample))
	}
	return found, warnings, ctx.Err()
}

func isStaleSample(s promql.Sample) bool {
	return value.IsStaleNaN(s.F) || s.H != nil && value.IsStaleNaN(s.H.Sum)
}
