package read

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// outlasting returns queriers that know the series of the days whose samples have expired or
// are gone: those who choose what to ask for must find them. No samples may be read from them.
// They are void when q is closed.
func (q *Querier) outlasting() (all []*Querier) {
	of := map[string]*Querier{}       // by what decides the expiry
	unmade := map[string][]latePart{} // by the same key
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
				unmade[key] = appendJoined(unmade[key], latePart{span: span{c.Min, c.Max}, expiry: expiry})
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
	for _, key := range slices.Sorted(maps.Keys(unmade)) {
		for _, part := range unmade[key] {
			all = append(all, q.within(q.view, part.span, part.expiry))
		}
	}
	return all
}

// appendJoined lets neighbouring days share a querier, which fetches archived days together.
func appendJoined(parts []latePart, next latePart) []latePart {
	if n := len(parts); n > 0 && parts[n-1].max+1 == next.min {
		parts[n-1].max = next.max
		return parts
	}
	return append(parts, next)
}

// addOutlasting adds to a selection the series of which only windows are left.
func (q *Querier) addOutlasting(ctx context.Context, s *selection, ms []*labels.Matcher, want listing) error {
	for _, w := range q.outlasting() {
		found, err := w.selectFirst(ctx, w.mint, w.maxt, ms, want)
		if err != nil {
			return err
		}
		for _, e := range found.entries {
			s.entries = append(s.entries, entry{labels: e.labels})
		}
		slices.SortStableFunc(s.entries, func(x, y entry) int { return labels.Compare(x.labels, y.labels) })
		s.entries = slices.CompactFunc(s.entries, func(x, y entry) bool { return labels.Equal(x.labels, y.labels) })
	}
	return nil
}
