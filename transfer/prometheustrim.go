package transfer

import (
	"context"
	"errors"
	"math"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/tombstones"
)

// blockQuerier returns a querier of the samples in [mint, maxt]. Prometheus's own cuts a chunk at maxt with
// tombstones.Intervals.Add, which panics if a series has a tombstone after maxt and another interval before.
// So the chunks of a block with tombstones are cut here.
func blockQuerier(b tsdb.BlockReader, mint, maxt int64) (storage.Querier, error) {
	stones, err := b.Tombstones()
	if err != nil {
		return nil, err
	}
	plain := stones.Total() == 0 || maxt == math.MaxInt64
	q, err := tsdb.NewBlockQuerier(b, mint, maxt)
	if err = errors.Join(err, stones.Close()); err != nil || plain {
		return q, err
	}
	return trimmedQuerier{q, reach{mint, maxt}}, nil
}

type trimmedQuerier struct {
	storage.Querier
	times reach
}

func (q trimmedQuerier) Select(ctx context.Context, sorted bool, _ *storage.SelectHints, ms ...*labels.Matcher) storage.SeriesSet {
	outside := tombstones.Intervals{{Mint: q.times.max + 1, Maxt: math.MaxInt64}}
	if q.times.min > math.MinInt64 {
		outside = tombstones.Intervals{{Mint: math.MinInt64, Maxt: q.times.min - 1}, outside[0]}
	}
	hints := &storage.SelectHints{Start: q.times.min, End: q.times.max, DisableTrimming: true}
	return trimmedSet{q.Querier.Select(ctx, sorted, hints, ms...), outside}
}

type trimmedSet struct {
	storage.SeriesSet
	outside tombstones.Intervals
}

func (s trimmedSet) At() storage.Series {
	one := s.SeriesSet.At()
	return &storage.SeriesEntry{Lset: one.Labels(), SampleIteratorFn: func(chunkenc.Iterator) chunkenc.Iterator {
		return &tsdb.DeletedIterator{Iter: one.Iterator(nil), Intervals: s.outside}
	}}
}
