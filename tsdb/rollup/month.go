package rollup

import (
	"context"
	"math"

	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/view"
)

// MergeWindows writes the windows of consecutive partitions, series by series. A window on
// the border of two partitions is joined as a reader would join it. Queries go first.
func MergeWindows(ctx context.Context, env *compact.Env, sources []*view.Generation, w *block.WindowWriter) (err error) {
	defer compact.Guard(&err)
	scratch := block.WindowScratch{Shapes: env.Budget.Part(shapesShare * len(sources))}
	days := make([]*StoredSeries, len(sources))
	for i, g := range sources {
		day := NewStoredSeries(block.NewReader(env.Store, g.Generation))
		days[i], day.windows = day, day.NewWindowCursor(&scratch)
		defer func() { _ = day.windows.Close() }() // a failed read has reported its error
		if _, _, err := day.Next(); err != nil {
			return err
		}
	}
	pace := compact.NewPace(env, env.Now(), true)
	pace.Bound(ctx, w.SealWriter, 1)
	var rows window.Windows
	var ls series.Labels
	for next := leastSeries(days); next != nil; next = leastSeries(days) {
		ls = append(ls[:0], next...)
		if err := joinDays(days, ls, &rows); err != nil {
			return err
		}
		if err := w.Add(ls, &rows); err != nil {
			return err
		}
		if err := pace.Step(ctx, uint64(rows.Len()+rows.Histograms.Size())); err != nil {
			return err
		}
	}
	return nil
}

// leastSeries returns the first series on which a walk stands, nil if all have ended.
func leastSeries(days []*StoredSeries) (least series.Labels) {
	for _, day := range days {
		if day.at != nil && (least == nil || string(day.at) != string(least) && block.CompareSealed(day.at, least) < 0) {
			least = day.at
		}
	}
	return least
}

// joinDays sets rows to the windows of a series, and advances the walks that stand on it.
func joinDays(days []*StoredSeries, ls series.Labels, rows *window.Windows) error {
	rows.Reset()
	for _, day := range days {
		if day.at == nil || string(day.at) != string(ls) {
			continue
		}
		floats, histograms := rows.Len(), len(rows.Histograms)
		if err := day.windows.Read(day.ordinal, window.All, rows); err != nil {
			return err
		}
		rows.SettleHistograms(histograms, math.MinInt64, math.MaxInt64)
		rows.Settle(floats)
		if _, _, err := day.Next(); err != nil {
			return err
		}
	}
	return nil
}
