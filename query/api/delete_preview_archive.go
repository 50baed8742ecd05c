package api

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/series"
)

// A preview counts archived days as a query reads them, so a sample that a disk has too counts once.
// That may mean downloading years. So the count has bounds, and a warning says where it has stopped.

const (
	countTimeMax     = 20 * time.Second
	countedSeriesMax = 500_000
	// countedSeriesBytes is for a hash in two growing maps.
	countedSeriesBytes = 64
	// The ranges that are read at once double from the first length to the second.
	countRangeMin, countRangeMax = 24 * time.Hour, 32 * 24 * time.Hour
)

// countArchived adds the archived days and their late samples, the newest first.
func (p *deletionPreview) countArchived(ctx context.Context, from storage.Queryable, l lookup) (warnings annotations.Annotations) {
	allowed := countTimeMax
	if deadline, ok := ctx.Deadline(); ok { // The rest of the preview needs time too.
		allowed = min(allowed, time.Until(deadline)/2)
	}
	overdue := fmt.Errorf("a preview reads the archive for at most %s", allowed.Round(time.Second))
	ctx, cancel := context.WithTimeoutCause(ctx, allowed, overdue)
	defer cancel()
	ctx = series.WithBudget(ctx, nil) // No sample stays in memory.
	start := milliseconds(l.start)
	hints := storage.SelectHints{End: min(milliseconds(l.end), *p.ArchivedBefore-1)}
	for length := countRangeMin; ; length = min(2*length, countRangeMax) {
		hints.Start = max(start, p.Archive.From, hints.End-length.Milliseconds()+1)
		if hints.Start > hints.End {
			return warnings
		}
		if err := p.countRange(ctx, from, l.selectors, hints, &warnings); err != nil {
			if ctx.Err() != nil {
				err = context.Cause(ctx)
			}
			p.Archive.Uncounted = fmt.Sprintf("the counts lack series and samples before %s: %v. Preview a shorter range to count them",
				gap.TimeText(hints.End+1), err)
			return warnings
		}
		hints.End = hints.Start - 1
	}
}

func (p *deletionPreview) countRange(
	ctx context.Context, from storage.Queryable, selectors [][]*labels.Matcher, hints storage.SelectHints,
	warnings *annotations.Annotations,
) error {
	memory := series.NewLease(ctx)
	defer memory.Release()
	ctx = series.WithMemory(ctx, memory)
	q, err := from.Querier(hints.Start, hints.End)
	if err != nil {
		return err
	}
	defer func() { _ = q.Close() }() // It has only read.
	each := func(visit func(storage.Series) error) error {
		var sets []storage.SeriesSet
		for _, selector := range selectors {
			sets = append(sets, q.Select(ctx, true, &hints, selector...))
		}
		set := storage.NewMergeSeriesSet(sets, 0, storage.ChainedSeriesMerge)
		for set.Next() {
			if len(p.counted) >= countedSeriesMax {
				return fmt.Errorf("a preview of archived days counts at most %d series", countedSeriesMax)
			}
			if err := visit(set.At()); err != nil {
				return err
			}
		}
		warnings.Merge(set.Warnings())
		return set.Err()
	}
	raw := map[uint64]bool{}
	err = each(func(s storage.Series) error {
		raw[s.Labels().Hash()] = true
		return p.countSamples(ctx, s)
	})
	if err != nil {
		return err
	}
	hints.Func = "series" // This list also has the series of which only windows are left.
	return each(func(s storage.Series) error {
		if raw[s.Labels().Hash()] {
			return nil
		}
		return p.include(s.Labels(), series.Usage{First: hints.Start, Last: hints.End})
	})
}

func (p *deletionPreview) countSamples(ctx context.Context, s storage.Series) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	use := series.Usage{First: math.MaxInt64}
	samples := s.Iterator(nil)
	for samples.Next() != chunkenc.ValNone {
		use.Samples++
		use.First, use.Last = min(use.First, samples.AtT()), samples.AtT()
	}
	if err := samples.Err(); err != nil || use.Samples == 0 {
		return err
	}
	return p.include(s.Labels(), use)
}
