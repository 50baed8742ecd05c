package read

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// Reach is the range of time that a deletion takes. It is wider than the one asked for where a
// window lies across a border and its samples are gone: such a window cannot be cut.
type Reach struct {
	Min, Max int64 // milliseconds, both inclusive
	Wider    bool
}

// Warning says that more goes than was asked for; "" if not.
func (r Reach) Warning() string {
	if !r.Wider {
		return ""
	}
	text := func(t int64, open string) string {
		if at := time.UnixMilli(t).UTC(); at.Year() >= 1 && at.Year() <= 9999 {
			return at.Format("2006-01-02T15:04:05.000Z")
		}
		return open
	}
	return fmt.Sprintf("only windows are left at a border of the range, and they cannot be cut: the deletion removes whole windows, from %s to %s",
		text(r.Min, "the beginning"), text(r.Max, "the end"))
}

// Reach returns what a deletion of [mint, maxt] takes of the series that satisfy a selector.
func (s *Storage) Reach(ctx context.Context, tenant series.TenantID, selectors [][]*labels.Matcher, mint, maxt int64) (Reach, error) {
	reach := Reach{Min: mint, Max: maxt}
	v, err := s.Views.Acquire()
	if err != nil {
		return reach, err
	}
	defer s.Views.Release(v)
	for _, g := range view.OfTenant(tenant, v.Derived) {
		within := func(t int64) bool { return t >= g.ID.Start && t < g.End() }
		if !g.Derivation().Partial || g.ID.WindowWidth() == 0 || !within(mint) && !within(maxt) {
			continue
		}
		c := newComparison(s, v.Day(g.Partition(), g.End()), g)
		for _, ms := range selectors {
			if counted, err := c.countSeries(ms); err == nil && counted == noneGone {
				continue
			}
			if err := reach.include(ctx, c, ms, span{mint, maxt}); err != nil {
				return reach, err
			}
		}
	}
	return reach, nil
}

// include widens r by the series of one day that satisfy ms. Of a large selection it reads the
// windows first, and compares only those series with their samples that could widen r.
func (r *Reach) include(ctx context.Context, c *comparison, ms []*labels.Matcher, asked span) error {
	reader := block.NewReader(c.storage.Rows, c.base.Generation)
	found, _, err := reader.Match(index.Prepare(ms))
	bytesMax := uint64(c.storage.ListBytesMax)
	if err != nil || bytesMax == 0 || found.GetCardinality()*typicalBytes <= bytesMax { // compare meets the error again
		return r.compare(ctx, c, ms, asked)
	}
	cursor := reader.NewWindowCursor(&block.WindowScratch{})
	defer func() { _ = cursor.Close() }() // Read has returned every error
	var rows window.Windows
	for ordinals := range block.Batches(found) {
		err := reader.Labels(ordinals, func(i int, ls series.Labels) error {
			rows.Reset()
			if err := cursor.Read(ordinals[i], window.Times, &rows); err != nil {
				return err
			}
			widest, histograms := *r, rows.Histograms.Times()
			widest.widen(&rows, rows.End, asked)
			widest.widen(histograms, histograms.End, asked)
			if widest == *r {
				return nil
			}
			return r.compare(ctx, c, append(matchersOf(ls), ms...), asked)
		})
		if err := cmp.Or(ctx.Err(), err); err != nil && !block.IsDamage(err) { // the deletion reports damage
			return err
		}
	}
	return nil
}

// matchersOf returns a matcher for each label of a set without faults.
func matchersOf(ls series.Labels) (ms []*labels.Matcher) {
	for len(ls) > 0 {
		name, value, rest, _ := ls.CutPair()
		ms = append(ms, labels.MustNewMatcher(labels.MatchEqual, string(name), string(value)))
		ls = rest
	}
	return ms
}

// compare selects the series that satisfy ms, and widens r by their windows whose samples are gone.
func (r *Reach) compare(ctx context.Context, c *comparison, ms []*labels.Matcher, asked span) error {
	return c.eachGone(ctx, ms, nil, func(stored *window.Windows, gone []int64) bool {
		r.widen(stored, gone, asked)
		r.widen(stored.Histograms.Times(), gone, asked)
		return true
	})
}

// widen includes those windows with an end among gone that a deletion of asked takes.
func (r *Reach) widen(rows *window.Windows, gone []int64, asked span) {
	for i, end := range rows.End {
		first, last := rows.FirstTime[i], rows.LastTime[i]
		if rows.Count[i] == 0 || first >= asked.min && last <= asked.max || !rows.Touches(i, asked.min, asked.max) {
			continue
		}
		if _, found := slices.BinarySearch(gone, end); found {
			*r = Reach{Min: min(r.Min, first), Max: max(r.Max, last), Wider: true}
		}
	}
}
