package read

import (
	"context"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// outlasting returns queriers of windows, one for each width, that know the series of
// the partitions whose samples are gone: those who choose what to ask for must find
// them. No samples come from them. They are void when q is closed.
func (q *Querier) outlasting() (all []*Querier) {
	if len(q.view.Derived) == 0 {
		return nil
	}
	widths := map[int64]time.Duration{} // by start of the partition
	for _, c := range q.Coverage() {
		if !c.Raw && len(c.Widths) > 0 {
			widths[c.Min] = c.Widths[len(c.Widths)-1]
		}
	}
	if len(widths) == 0 {
		return nil
	}
	of := map[uint8]*Querier{}
	for _, g := range q.view.Derived {
		if g.ID.Tenant != q.tenant || widths[g.ID.Start] != g.ID.WindowWidth() {
			continue
		}
		w := of[g.ID.Resolution]
		if w == nil {
			w = &Querier{
				storage: q.storage, view: &view.View{}, tenant: q.tenant, mint: q.asked, maxt: q.maxt, asked: q.asked, parent: q,
				expiry: q.storage.Lifetimes.ExpiryAt(q.tenant, g.ID.Resolution, q.storage.Lifetimes.Now()),
			}
			of[g.ID.Resolution], all = w, append(all, w)
		}
		w.readers = append(w.readers, generationReader{
			Reader: block.NewReader(q.storage.Rows, g.Generation).With(q.storage.Facts), held: g, flushes: g.Flushes,
		})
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
