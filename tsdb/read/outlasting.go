package read

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// outlasting returns queriers that know the series of the days whose samples have expired or
// are gone: those who choose what to ask for must find them. No samples may be read from them.
// They are void when q is closed.
func (q *Querier) outlasting() (all []*Querier) {
	of := map[time.Duration]*Querier{}
	for _, c := range q.Coverage() {
		widths := c.Partial
		if n := len(c.Widths); n > 0 && !c.Raw {
			widths = c.Widths[n-1:]
		}
		for _, width := range widths {
			i, _ := slices.BinarySearchFunc(q.days(), c.Min, func(d *view.Day, start int64) int { return cmp.Compare(d.Start, start) })
			d := q.days()[i]
			g := d.Current(width)
			if g == nil {
				g = d.Base(width)
				all = append(all, q.within(q.view, span{c.Min, c.Max}, q.expiryOf(width)))
			}
			if g == nil {
				continue
			}
			if of[width] == nil {
				of[width] = q.within(&view.View{}, span{q.asked, q.maxt}, q.expiryOf(width))
				all = append(all, of[width])
			}
			of[width].readers = append(of[width].readers, generationReader{
				Reader: block.NewReader(q.storage.Rows, g.Generation).With(q.storage.Facts), held: g, flushes: g.Flushes,
			})
		}
	}
	return all
}

// addOutlasting adds to a selection the series of which only windows are left.
func (q *Querier) addOutlasting(ctx context.Context, s *selection, ms []*labels.Matcher) error {
	for _, w := range q.outlasting() {
		found, err := w.selectSeries(ctx, w.mint, w.maxt, ms)
		if err != nil {
			return err
		}
		for i := range found.entries {
			found.entries[i] = entry{labels: found.entries[i].labels}
		}
		s.entries = (&selectionBuilder{}).merge(s.entries, found.entries)
	}
	return nil
}
