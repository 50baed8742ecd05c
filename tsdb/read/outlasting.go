package read

import (
	"context"
	"fmt"
	"math"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// outlasting returns queriers that know the series of the days whose samples have expired or
// are gone: those who choose what to ask for must find them. No samples may be read from them.
// They are void when q is closed.
func (q *Querier) outlasting() (all []*Querier) {
	of := map[string]*Querier{} // by what decides the expiry
	for _, c := range q.Coverage() {
		widths := c.Partial
		if n := len(c.Widths); n > 0 && !c.Raw {
			widths = c.Widths[n-1:]
		}
		for _, width := range widths {
			d := q.day(c.Min)
			key, expiry := fmt.Sprint(width, q.standsInFor(d, width)), q.expiryOn(d, width)
			g := d.Current(width)
			if g == nil {
				g = d.Base(width)
				all = append(all, q.within(q.view, span{c.Min, c.Max}, expiry))
			}
			if g == nil {
				continue
			}
			if of[key] == nil {
				of[key] = q.within(&view.View{}, span{q.asked, q.maxt}, expiry)
				if q.maxt < math.MaxInt64-width.Milliseconds() { // windows are stored by their ends
					of[key].maxt = window.EndOf(q.maxt, width.Milliseconds())
				}
				all = append(all, of[key])
			}
			of[key].readers = append(of[key].readers, generationReader{
				Reader: block.NewReader(q.storage.Rows, g.Generation).With(q.storage.Facts), held: g, flushes: g.Flushes,
			})
		}
	}
	return all
}

// addOutlasting adds to a selection the series of which only windows are left.
func (q *Querier) addOutlasting(ctx context.Context, s *selection, ms []*labels.Matcher, want listing) error {
	for _, w := range q.outlasting() {
		found, err := w.selectFirst(ctx, w.mint, w.maxt, ms, want)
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
