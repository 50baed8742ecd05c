package query

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/merge"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/series/restrict"
)

// Filtered returns storage that has only the series that a filter allows. Without a filter it returns from.
//
// The wrappers add the filter's matchers to each selection. They embed nothing of the storage, so a
// new shortcut of the storage is off until a wrapper offers it.
func Filtered(from storage.Queryable, filter *restrict.Filter) storage.Queryable {
	if filter == nil {
		return from
	}
	rows := filteredQueryable{from, filter}
	if columns, ok := from.(Columnar); ok {
		return &filteredSource{rows, columns}
	}
	return rows
}

// CheckFilter applies the limits of a query's text to a filter, since other shards compile each alternative.
func (e *Engine) CheckFilter(filter *restrict.Filter) error {
	if err := e.checkSize(len(filter.String())); err != nil {
		return err
	}
	return checkPatterns(filter.String())
}

// Narrow is filter.Narrow within the limit on selectors. No selector stands for all series.
func Narrow(filter *restrict.Filter, selectors [][]*labels.Matcher) ([][]*labels.Matcher, error) {
	if filter != nil && len(selectors) == 0 {
		return filter.Narrow(nil), nil
	}
	if n := len(filter.Alternatives()); n*len(selectors) > selectorsMax {
		return nil, invalidf("%d selectors times %d alternatives of the filter are more than %s",
			len(selectors), n, readable.Count(selectorsMax))
	}
	return filter.Narrow(selectors...), nil
}

// filteredSource implements Columnar, Pruned and Fetcher.
type filteredSource struct {
	filteredQueryable
	columns Columnar
}

// splitSource returns the storage below a filter, and the filter. The caller must read no series from that storage.
func splitSource(from Columnar) (Columnar, *restrict.Filter) {
	if s, ok := from.(*filteredSource); ok {
		return s.columns, s.filter
	}
	return from, nil
}

// Columns implements Columnar.
func (s *filteredSource) Columns(mint, maxt int64) (exec.Querier, error) {
	return s.ColumnsOf(mint, maxt, nil)
}

// ColumnsOf implements Pruned.
func (s *filteredSource) ColumnsOf(mint, maxt int64, selectors [][]*labels.Matcher) (exec.Querier, error) {
	// These selectors only choose the shards. Without the filter they choose more than are needed.
	if narrowed, err := Narrow(s.filter, selectors); err == nil {
		selectors = narrowed
	}
	view, err := ColumnsOf(s.columns, mint, maxt, selectors)
	if err != nil {
		return nil, err
	}
	return filterView(view, s.filter), nil
}

// Fetched implements Fetcher.
func (s *filteredSource) Fetched() []ShardWork {
	if shards, ok := s.columns.(Fetcher); ok {
		return shards.Fetched()
	}
	return nil
}

// filteredView implements exec.Projector and selectiveWindows.
type filteredView struct {
	from   exec.Querier
	filter *restrict.Filter
}

func filterView(from exec.Querier, filter *restrict.Filter) exec.Querier {
	view := &filteredView{from, filter}
	// A census of each alternative would count a series twice that fits two.
	if _, counts := from.(exec.Counter); counts && len(filter.Alternatives()) == 1 {
		return filteredCounter{view}
	}
	return view
}

// splitView is splitSource for a view.
func splitView(view exec.Querier) (exec.Querier, *restrict.Filter) {
	switch v := view.(type) {
	case *filteredView:
		return v.from, v.filter
	case filteredCounter:
		return v.from, v.filter
	}
	return view, nil
}

// Select implements exec.Querier.
func (v *filteredView) Select(ctx context.Context, mint, maxt int64, ms []*labels.Matcher) (exec.Selection, error) {
	return v.SelectNeeded(ctx, mint, maxt, ms, nil)
}

// SelectNeeded implements exec.Projector. Several alternatives are merged by their whole label sets.
func (v *filteredView) SelectNeeded(ctx context.Context, mint, maxt int64, ms []*labels.Matcher, names []string) (exec.Selection, error) {
	if all := v.filter.Alternatives(); len(all) == 1 {
		return exec.SelectNeeded(ctx, v.from, plan.Source{Min: mint, Max: maxt}, slices.Concat(ms, all[0]), names)
	}
	return selectEach(ctx, v.filter, merge.Samples, func(ctx context.Context, alternative []*labels.Matcher) (exec.Selection, error) {
		return v.from.Select(ctx, mint, maxt, slices.Concat(ms, alternative))
	})
}

// SelectWindows implements exec.Windowed. Nobody calls it on storage without a coverage.
func (v *filteredView) SelectWindows(ctx context.Context, read exec.WindowRead, ms []*labels.Matcher) (exec.WindowSelection, error) {
	one := func(ctx context.Context, alternative []*labels.Matcher) (exec.WindowSelection, error) {
		return v.from.(exec.Windowed).SelectWindows(ctx, read, slices.Concat(ms, alternative))
	}
	if all := v.filter.Alternatives(); len(all) == 1 {
		return one(ctx, all[0])
	}
	join := func(parts []merge.Part[exec.WindowSelection]) exec.WindowSelection {
		return merge.Windows(parts, read, merge.Fallback{}) // No two parts keep the same series.
	}
	return selectEach(ctx, v.filter, join, one)
}

// Warnings implements exec.Querier.
func (v *filteredView) Warnings() annotations.Annotations { return v.from.Warnings() }

// Close implements exec.Querier.
func (v *filteredView) Close() error { return v.from.Close() }

// filteredCounter is the view of an exec.Counter through a filter with one alternative.
type filteredCounter struct{ *filteredView }

// Count implements exec.Counter.
func (v filteredCounter) Count(ctx context.Context, c exec.Census) (groups []exec.Counted, points int64, ok bool, err error) {
	c.Matchers = slices.Concat(c.Matchers, v.filter.Alternatives()[0])
	return v.from.(exec.Counter).Count(ctx, c)
}

// selectEach selects by each alternative, and keeps a series from the first alternative that it fits.
func selectEach[S merge.List](
	ctx context.Context, filter *restrict.Filter, join func([]merge.Part[S]) S, one func(context.Context, []*labels.Matcher) (S, error),
) (S, error) {
	var parts []merge.Part[S]
	for i, alternative := range filter.Alternatives() {
		selected, err := one(withAlternativeBudget(ctx), alternative)
		if err != nil {
			return selected, err
		}
		if selected.Len() == 0 {
			continue
		}
		part := merge.Part[S]{Selection: selected}
		if len(parts) > 0 {
			part.Keep = func(ls labels.Labels) bool { return filter.First(ls) == i }
		}
		parts = append(parts, part)
	}
	joined := join(parts)
	if budget, ok := series.BudgetFrom(ctx).(*selectorBudget); ok {
		return joined, budget.ChargeSeries(joined.Len())
	}
	return joined, nil
}

// alternativeBudget bounds the series of one alternative, and charges only their memory.
// The reader of the union charges the series, so one that fits two alternatives counts once.
type alternativeBudget struct {
	*selectorBudget
	listed atomic.Int64
}

func withAlternativeBudget(ctx context.Context) context.Context {
	if budget, ok := series.BudgetFrom(ctx).(*selectorBudget); ok {
		return series.WithBudget(ctx, &alternativeBudget{selectorBudget: budget})
	}
	return ctx
}

// ChargeSeries implements series.Budget.
func (b *alternativeBudget) ChargeSeries(n int) error {
	if err := b.within(b.listed.Add(int64(n))); err != nil {
		return err
	}
	if err := b.addWork(n); err != nil {
		return err
	}
	return b.Hold(int64(n) * seriesBytes)
}
