package local

import (
	"context"
	"errors"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/query/usage"
	"github.com/varve-db/varve/series"
)

// Usage implements usage.Source.
func (s Source) Usage(ctx context.Context, mint, maxt int64, selectors [][]*labels.Matcher, visit usage.Visitor) (annotations.Annotations, error) {
	q, err := s.db.Querier(s.tenant, mint, maxt)
	if err != nil {
		return nil, err
	}
	err = q.Usage(ctx, selectors, visit)
	return q.Warnings(), errors.Join(err, q.Close())
}

// Days implements usage.Source.
func (s Source) Days() ([]series.DayUsage, error) { return s.db.Days(s.tenant) }
