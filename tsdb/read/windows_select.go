package read

import (
	"context"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/view"
)

// SelectWindows returns windows of the series that satisfy ms, each with all its
// samples as far as they lie in the querier's range. The budget in ctx is charged
// for what is read later.
func (q *Querier) SelectWindows(ctx context.Context, r WindowRange, ms ...*labels.Matcher) (*WindowSet, error) {
	s, charge := &WindowSet{}, &seriesCharge{budget: series.BudgetFrom(ctx)}
	stored, late, rest := q.windowParts(&r)
	if len(stored) > 0 {
		var err error
		if s.sources, err = q.storedSources(ctx, charge, stored, r, ms); err != nil {
			return nil, err
		}
	}
	if err := q.expectLate(ctx, late, ms); err != nil {
		return nil, err
	}
	for _, part := range late {
		source, err := q.selectLate(ctx, charge, part, r, ms)
		if err != nil {
			return nil, err
		}
		s.sources = append(s.sources, source)
	}
	for _, part := range rest {
		set, err := q.SelectColumns(charge.source(ctx), part.min, part.max, ms...)
		if err != nil {
			return nil, err
		}
		s.sources = append(s.sources, rawWindows{ColumnSet: set, width: r.Width.Milliseconds()})
	}
	s.unite()
	return s, charge.reach(s.Len())
}

// storedSources selects from the stored windows of some days. The series with late samples get a source of their own.
func (q *Querier) storedSources(
	ctx context.Context, charge *seriesCharge, days []*view.Generation, r WindowRange, ms []*labels.Matcher,
) ([]windowSource, error) {
	longer, merged := q.standIns(days), days
	if len(longer) == 0 { // a month has one expiry for all its days
		merged = q.windowMonths(days, &r)
	}
	selectFrom := func(stored []*view.Generation) (*storedWindows, error) {
		source, err := q.selectStored(charge.source(ctx), stored, ms)
		if err != nil {
			return nil, err
		}
		for i, g := range stored {
			if e, found := longer[g.ID]; found {
				source.expiry[i] = e
			}
		}
		source.want(r)
		return source, nil
	}
	source, err := selectFrom(merged)
	if err != nil {
		return nil, err
	}
	touched, err := q.selectTouched(ctx, charge, days, r, ms)
	if touched == nil {
		return []windowSource{source}, err
	}
	touched.takeFrom(source)
	if len(merged) < len(days) { // No day can be taken out of a month.
		byDay, err := selectFrom(days)
		if err != nil {
			return nil, err
		}
		touched.takeFrom(byDay)
	}
	return []windowSource{source, touched}, nil
}

// seriesCharge charges the series of a selection once, though several sources have them.
type seriesCharge struct {
	budget  series.Budget // nil: there is none
	charged int
}

// source returns the context in which one source selects.
func (c *seriesCharge) source(ctx context.Context) context.Context {
	if c.budget == nil {
		return ctx
	}
	return series.WithBudget(ctx, &sourceBudget{Budget: c.budget, all: c})
}

// reach notes that the selection has at least n series.
func (c *seriesCharge) reach(n int) error {
	if c.budget == nil || n <= c.charged {
		return nil
	}
	more := n - c.charged
	c.charged = n
	return c.budget.ChargeSeries(more)
}

// sourceBudget is the budget of one source.
type sourceBudget struct {
	series.Budget
	all    *seriesCharge
	series int
}

// ChargeSeries implements series.Budget.
func (b *sourceBudget) ChargeSeries(n int) error {
	b.series += n
	return b.all.reach(b.series)
}
