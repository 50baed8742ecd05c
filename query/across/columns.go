package across

import (
	"context"
	"errors"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/merge"
	"github.com/varve-db/varve/query/plan"
)

// windowed is the view that a tenant's storage gives.
type windowed interface {
	exec.Querier
	exec.Windowed
	CoverageOf(ctx context.Context, ms []*labels.Matcher) []plan.Coverage
}

type view struct {
	windowed
	tenant string
}

// views implements windowed.
type views []view

// Columns implements query.Columnar.
func (all tenants) Columns(mint, maxt int64) (exec.Querier, error) {
	return all.ColumnsOf(mint, maxt, nil)
}

// ColumnsOf implements query.Pruned.
func (all tenants) ColumnsOf(mint, maxt int64, selectors [][]*labels.Matcher) (exec.Querier, error) {
	stored := make([][]*labels.Matcher, len(selectors))
	for i, ms := range selectors {
		stored[i] = storedSelector(ms)
	}
	opened := make(views, 0, len(all))
	for _, t := range all {
		q, err := query.ColumnsOf(t.Source.Queryable.(query.Columnar), mint, maxt, stored)
		if err != nil {
			_ = opened.Close() // They have read nothing.
			return nil, err
		}
		opened = append(opened, view{q.(windowed), t.Name})
	}
	return opened, nil
}

// Select implements exec.Querier.
func (all views) Select(ctx context.Context, mint, maxt int64, ms []*labels.Matcher) (exec.Selection, error) {
	return gather(ctx, all, ms, merge.Renamed, func(v view) (exec.Selection, error) {
		return v.Select(ctx, mint, maxt, storedSelector(ms))
	})
}

// SelectWindows implements exec.Windowed.
func (all views) SelectWindows(ctx context.Context, read exec.WindowRead, ms []*labels.Matcher) (exec.WindowSelection, error) {
	return gather(ctx, all, ms, merge.RenamedWindows, func(v view) (exec.WindowSelection, error) {
		return v.SelectWindows(ctx, read, storedSelector(ms))
	})
}

// gather selects in the tenants that ms choose, and joins their series.
func gather[S any](
	ctx context.Context, all views, ms []*labels.Matcher, join func([]S, merge.Rename) S, in func(view) (S, error),
) (S, error) {
	var parts []S
	var names []string
	for _, v := range all {
		if !chooses(ms, v.tenant) {
			continue
		}
		part, err := in(v)
		if err != nil {
			return part, err
		}
		parts = append(parts, part)
		names = append(names, v.tenant)
	}
	var l labeler
	joined := join(parts, func(part int, ls labels.Labels) labels.Labels { return l.label(names[part], ls) })
	return joined, l.charge(ctx)
}

// Coverage implements exec.Windowed.
func (all views) Coverage() []plan.Coverage { return all.CoverageOf(context.Background(), nil) }

// CoverageOf is Coverage for the series that satisfy ms.
func (all views) CoverageOf(ctx context.Context, ms []*labels.Matcher) []plan.Coverage {
	var lists [][]plan.Coverage
	for _, v := range all {
		if chooses(ms, v.tenant) {
			lists = append(lists, v.CoverageOf(ctx, storedMatchers(ms)))
		}
	}
	return merge.Coverage(lists)
}

// Warnings implements exec.Querier.
func (all views) Warnings() (warnings annotations.Annotations) {
	for _, v := range all {
		warnings.Merge(v.Warnings())
	}
	return warnings
}

// Close implements exec.Querier.
func (all views) Close() (err error) {
	for _, v := range all {
		err = errors.Join(err, v.Close())
	}
	return err
}
