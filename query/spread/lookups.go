package spread

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/query/merge"
	"github.com/varve-db/varve/series"
)

// seriesQuerier implements storage.Querier. Its series come in label order.
type seriesQuerier struct {
	columns *Querier

	mu   sync.Mutex
	ends []func()
}

func newSeriesQuerier(v *Views, slots *placement.Set, t times) *seriesQuerier {
	q := v.querier(slots, t)
	q.exact = true
	return &seriesQuerier{columns: q}
}

// Select implements storage.Querier.
func (q *seriesQuerier) Select(ctx context.Context, _ bool, hints *storage.SelectHints, ms ...*labels.Matcher) storage.SeriesSet {
	within := times{q.columns.mint, q.columns.maxt}
	if hints != nil && hints.End < hints.Start {
		return storage.EmptySeriesSet()
	}
	if hints != nil && !hints.DisableTrimming {
		within = times{max(within.Min, hints.Start), min(within.Max, hints.End)}
	}
	var list merge.List
	var err error
	if hints != nil && hints.Func == "series" {
		list, err = q.list(ctx, within, hints.Limit, ms)
	} else {
		list, err = q.columns.Select(ctx, within.Min, within.Max, ms)
	}
	if err != nil {
		return storage.ErrSeriesSet(err)
	}
	set := merge.NewSeriesSet(ctx, list, q.columns.Warnings)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.ends = append(q.ends, set.Close)
	return set
}

// labelList implements merge.List.
type labelList []labels.Labels

func (l labelList) Len() int { return len(l) }

func (l labelList) Labels(i int) labels.Labels { return l[i] }

// list returns series without samples. Each shard gives as many as the limit.
func (q *seriesQuerier) list(ctx context.Context, within times, limit int, ms []*labels.Matcher) (merge.List, error) {
	asked := q.columns.question(askSeries, ms)
	asked.Within = within
	asked.Limit = limit
	var refused atomic.Pointer[error]
	parts, err := askAll(ctx, q.columns.views, asked, func(d *decoder) merge.Part[labelList] {
		list, err := d.labelList(series.NewLease(ctx))
		if err != nil {
			refused.Store(&err)
		}
		return merge.Part[labelList]{Selection: list}
	})
	if err := refused.Load(); err != nil {
		return nil, *err
	}
	return merge.Unite(parts), err
}

func (a *asked) series(ctx context.Context) ([]byte, error) {
	var parts []merge.Part[labelList]
	for _, s := range a.view.shares(a.Slots, a.Times) {
		q, err := a.view.storage.Querier(a.Times.Min, s.maxt)
		if err != nil {
			return nil, err
		}
		defer func() { _ = q.Close() }() // It owns the labels.
		hints := &storage.SelectHints{Start: a.Within.Min, End: a.Within.Max, Func: "series"}
		keep := a.view.keep(s)
		if keep == nil {
			hints.Limit = a.Limit
		}
		var found labelList
		set := q.Select(ctx, true, hints, a.matchers...)
		for (a.Limit <= 0 || len(found) < a.Limit) && set.Next() {
			if ls := set.At().Labels(); keep == nil || keep(ls) {
				found = append(found, ls)
			}
		}
		if err := set.Err(); err != nil {
			return nil, err
		}
		a.warnings = append(a.warnings, textsOf(set.Warnings())...)
		parts = append(parts, merge.Part[labelList]{Selection: found})
	}
	all := merge.Unite(parts)
	return chargedLabelList(ctx, all.Len(), all.Labels)
}

// LabelNames implements storage.LabelQuerier.
func (q *seriesQuerier) LabelNames(ctx context.Context, hints *storage.LabelHints, ms ...*labels.Matcher) (
	[]string, annotations.Annotations, error,
) {
	return q.texts(ctx, q.columns.question(askNames, ms), hints)
}

// LabelValues implements storage.LabelQuerier.
func (q *seriesQuerier) LabelValues(ctx context.Context, name string, hints *storage.LabelHints, ms ...*labels.Matcher) (
	[]string, annotations.Annotations, error,
) {
	asked := q.columns.question(askValues, ms)
	asked.Name = name
	return q.texts(ctx, asked, hints)
}

func (q *seriesQuerier) texts(ctx context.Context, asked question, hints *storage.LabelHints) ([]string, annotations.Annotations, error) {
	if hints != nil {
		asked.Limit = hints.Limit
	}
	lists, err := askAll(ctx, q.columns.views, asked, (*decoder).texts)
	all := slices.Concat(lists...)
	slices.Sort(all)
	all = slices.Compact(all)
	if asked.Limit > 0 {
		all = all[:min(len(all), asked.Limit)]
	}
	return all, q.columns.Warnings(), err
}

// labels reads the index without a filter of slots, which would have to list all series. What a
// shard has yet to erase is a copy of what another one has, so the union is the same.
func (a *asked) labels(ctx context.Context) ([]byte, error) {
	q, err := a.view.storage.Querier(a.Times.Min, a.Times.Max)
	if err != nil {
		return nil, err
	}
	defer func() { _ = q.Close() }() // It was only read.
	var found []string
	var warnings annotations.Annotations
	if hints := (&storage.LabelHints{Limit: a.Limit}); a.Kind == askNames {
		found, warnings, err = q.LabelNames(ctx, hints, a.matchers...)
	} else {
		found, warnings, err = q.LabelValues(ctx, a.Name, hints, a.matchers...)
	}
	a.warnings = textsOf(warnings)
	return appendTexts(nil, found), err
}

// Close implements storage.LabelQuerier.
func (q *seriesQuerier) Close() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, end := range slices.Backward(q.ends) {
		end()
	}
	q.ends = nil
	return nil
}

// askAll puts a question to the views that have samples of its times, and decodes their answers.
func askAll[T any](ctx context.Context, v *Views, q question, decode func(*decoder) T) ([]T, error) {
	handles, err := v.present(q.Times, v.selected(q.Slots, q.named...))
	if err != nil {
		return nil, err
	}
	return each(ctx, handles, func(ctx context.Context, h *handle) (value T, _ error) {
		d, err := v.ask(ctx, h, q)
		if err == nil {
			err = hold(series.BudgetFrom(ctx), int64(d.Len()))
		}
		if err != nil {
			return value, err
		}
		value = decode(d)
		return value, d.err()
	})
}

// ExemplarQuerier implements storage.ExemplarQueryable.
func (s *Source) ExemplarQuerier(ctx context.Context) (storage.ExemplarQuerier, error) {
	return exemplarQuerier{ctx, s.views}, nil
}

type exemplarQuerier struct {
	ctx   context.Context
	views *Views
}

// Select implements storage.ExemplarQuerier. It orders exemplars as the database does.
func (q exemplarQuerier) Select(start, end int64, selectors ...[]*labels.Matcher) (merged []exemplar.QueryResult, _ error) {
	asked := question{Kind: askExemplars, Times: times{start, end}}.selecting(selectors)
	lists, err := askAll(q.ctx, q.views, asked, (*decoder).exemplars)
	all := slices.Concat(lists...)
	slices.SortFunc(all, func(a, b exemplar.QueryResult) int { return labels.Compare(a.SeriesLabels, b.SeriesLabels) })
	for _, r := range all {
		if len(merged) == 0 || !labels.Equal(merged[len(merged)-1].SeriesLabels, r.SeriesLabels) {
			merged = append(merged, r)
			continue
		}
		both := append(merged[len(merged)-1].Exemplars, r.Exemplars...)
		slices.SortFunc(both, compareExemplars)
		merged[len(merged)-1].Exemplars = slices.CompactFunc(both, func(a, b exemplar.Exemplar) bool {
			return a.Ts == b.Ts && labels.Equal(a.Labels, b.Labels) && cmp.Compare(a.Value, b.Value) == 0 // also for NaN
		})
	}
	return merged, err
}

func compareExemplars(a, b exemplar.Exemplar) int {
	if a.Ts != b.Ts {
		return cmp.Compare(a.Ts, b.Ts)
	}
	return cmp.Or(bytes.Compare(series.AppendLabels(nil, a.Labels), series.AppendLabels(nil, b.Labels)),
		cmp.Compare(math.Float64bits(a.Value), math.Float64bits(b.Value)))
}

func (a *asked) exemplars(ctx context.Context) (reply []byte, _ error) {
	q, err := a.view.from.Exemplars.ExemplarQuerier(ctx)
	if err != nil {
		return nil, err
	}
	node := &a.view.node.options
	before := node.Replica.Health().Incomplete // A querier of exemplars has no warnings.
	for _, s := range a.view.shares(a.Slots, a.Times) {
		found, err := q.Select(a.Times.Min, s.maxt, a.selectors...)
		if err != nil {
			return nil, err
		}
		keep := a.view.keep(s)
		for _, r := range found {
			if keep == nil || keep(r.SeriesLabels) {
				reply = appendExemplars(reply, r)
			}
		}
	}
	if node.Replica.Health().Incomplete != before {
		a.warnings = []string{fmt.Sprintf("shard %d has met damaged data, so exemplars may be missing", node.Directory.Shard())}
	}
	return reply, nil
}

// appendExemplars appends a series' labels and a count, and then labels, time and bits of each exemplar.
func appendExemplars(dst []byte, r exemplar.QueryResult) []byte {
	dst = appendCount(appendLabels(dst, r.SeriesLabels), len(r.Exemplars))
	for _, e := range r.Exemplars {
		dst = binary.AppendUvarint(binary.AppendVarint(appendLabels(dst, e.Labels), e.Ts), math.Float64bits(e.Value))
	}
	return dst
}

func (d *decoder) exemplars() (list []exemplar.QueryResult) {
	for d.Len() > 0 {
		r := exemplar.QueryResult{SeriesLabels: d.labels()}
		for range d.Count(1) {
			e := exemplar.Exemplar{Labels: d.labels(), Ts: d.Varint(), Value: math.Float64frombits(d.Uvarint()), HasTs: true}
			r.Exemplars = append(r.Exemplars, e)
		}
		list = append(list, r)
	}
	return list
}
