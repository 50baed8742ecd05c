package read

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/series"
)

// Opener opens queriers.
type Opener interface {
	// Querier returns a querier of a tenant's samples with times in [mint, maxt].
	Querier(tenant series.TenantID, mint, maxt int64) (*Querier, error)
}

// NewQueryable returns a tenant's samples as Prometheus's engine wants them.
func NewQueryable(o Opener, tenant series.TenantID) storage.Queryable { return queryable{o, tenant} }

type queryable struct {
	opener Opener
	tenant series.TenantID
}

// Querier implements storage.Queryable.
func (q queryable) Querier(mint, maxt int64) (storage.Querier, error) {
	return q.opener.Querier(q.tenant, mint, maxt)
}

// Select implements storage.Querier. The series come in label order.
func (q *Querier) Select(ctx context.Context, _ bool, hints *storage.SelectHints, ms ...*labels.Matcher) storage.SeriesSet {
	mint, maxt, limit := q.mint, q.maxt, 0
	if hints != nil {
		if hints.End < hints.Start { // though a partition may reach over both
			return storage.EmptySeriesSet()
		}
		if !hints.DisableTrimming {
			mint, maxt = max(mint, hints.Start), min(maxt, hints.End)
		}
		limit = max(hints.Limit, 0)
	}
	want := listing{limit: limit, labelsOnly: hints != nil && hints.Func == "series"}
	if hints != nil && hints.ShardCount > 0 { // the limit counts the shard's series
		want.limit = 0
	}
	budget := series.BudgetFrom(ctx)
	streamer, ok := budget.(interface{ Streams() bool })
	streams := ok && streamer.Streams()
	whole := limit == 0 && !want.labelsOnly && (hints == nil || hints.ShardCount == 0)
	// No budget stops the reads of relabelling, scrapes, HA pairs and regions, so they must not list a flood.
	want.pieces = (streams || budget == nil) && whole
	s, err := q.selectFirst(ctx, mint, maxt, ms, want)
	if err != nil {
		return storage.ErrSeriesSet(err)
	}
	if streams {
		q.mu.Lock()
		q.streamed = append(q.streamed, s.memory)
		q.mu.Unlock()
	}
	if want.labelsOnly {
		if err := q.addOutlasting(ctx, s, ms, want); err != nil {
			return storage.ErrSeriesSet(err)
		}
	}
	if hints != nil && hints.ShardCount > 0 {
		s.entries = slices.DeleteFunc(s.entries, func(e entry) bool {
			return labels.StableHash(e.labels)%hints.ShardCount != hints.ShardIndex
		})
	}
	s.entries = firstOf(s.entries, limit)
	return &seriesSet{loader: newLoader(ctx, q, s, mint, maxt), at: -1}
}

// seriesSet implements storage.SeriesSet.
type seriesSet struct {
	loader *loader
	at     int
	err    error
}

func (s *seriesSet) Next() bool {
	s.at++
	if l := s.loader; s.at > 0 && s.at == len(l.selection.entries) && l.selection.rest != nil {
		next := *l.selection // The caller may still read series of the last piece.
		s.err = next.advance()
		s.loader = newLoader(l.ctx, l.q, &next, l.mint, l.maxt)
		s.at = 0
	}
	return s.at < len(s.loader.selection.entries)
}

func (s *seriesSet) At() storage.Series { return selected{s.loader, s.at} }

func (s *seriesSet) Err() error { return s.err }

func (s *seriesSet) Warnings() annotations.Annotations { return s.loader.q.Warnings() }

// selected is one series of a selection.
type selected struct {
	loader *loader
	at     int
}

// Labels implements storage.Series.
func (s selected) Labels() labels.Labels { return s.loader.selection.entries[s.at].labels }

// Iterator implements storage.Series.
func (s selected) Iterator(old chunkenc.Iterator) chunkenc.Iterator {
	return s.loader.iterator(s.at, old)
}
