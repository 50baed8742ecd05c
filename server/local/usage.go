package local

import (
	"context"
	"errors"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/query/usage"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/block"
)

// Usage implements usage.Source.
func (s Source) Usage(ctx context.Context, mint, maxt int64, selectors [][]*labels.Matcher, visit usage.Visitor) (annotations.Annotations, error) {
	return s.withSizes(mint, maxt, func(q *tsdb.Querier, sizes diskSizes) error { return q.Usage(ctx, selectors, sizes, visit) })
}

var _ usage.PairSource = Source{}

// CountUsage implements usage.PairSource.
func (s Source) CountUsage(ctx context.Context, mint, maxt int64, ms [][]*labels.Matcher, to usage.Counter) (
	annotations.Annotations, error,
) {
	return s.withSizes(mint, maxt, func(q *tsdb.Querier, sizes diskSizes) error { return q.CountUsage(ctx, ms, sizes, to) })
}

// diskSizes is the disk space of each generation.
type diskSizes = map[block.ID]uint64

// withSizes calls count with a querier, and returns that querier's warnings.
func (s Source) withSizes(mint, maxt int64, count func(*tsdb.Querier, diskSizes) error) (annotations.Annotations, error) {
	sizes, err := s.db.Sizes(s.tenant)
	if err != nil {
		return nil, err
	}
	q, err := s.opener.Querier(s.tenant, mint, maxt)
	if err != nil {
		return nil, err
	}
	err = count(q, sizes)
	return q.Warnings(), errors.Join(err, q.Close())
}

// DeletionReach returns the range that a deletion takes, and a warning if it is wider than asked.
func (s Source) DeletionReach(ctx context.Context, mint, maxt int64, selectors [][]*labels.Matcher) (from, to int64, warning string, err error) {
	reach, err := s.db.DeletionReach(ctx, tsdb.Deletion{Tenant: s.tenant, Selectors: selectors, Min: mint, Max: maxt})
	return reach.Min, reach.Max, reach.Warning(), err
}

// Days implements usage.Source.
func (s Source) Days() ([]series.DayUsage, error) { return s.db.Days(s.tenant) }
