package read

import (
	"context"
	"slices"
	"sort"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/tsdb/lifetime"
	"github.com/varve-db/varve/tsdb/view"
)

// touchedWindows has the series with late samples that stored windows lack (view.Day.BeforeLate). On the days of these
// samples, the windows of such a series are made of all its samples. On its other days they are read.
//
// The entries of both selections, and days, have the same series at the same index.
type touchedWindows struct {
	*storedWindows // has a reader for each day, and no month
	samples        *ColumnSet
	days           [][]int32 // the readers whose windows lack samples of the series, ascending
}

// selectTouched finds the series that satisfy ms, and of which stored lacks samples. It returns nil if there are none.
// Stored has one generation a day, in order of time. The result needs takeFrom.
func (q *Querier) selectTouched(
	ctx context.Context, charge *seriesCharge, stored []*view.Generation, r WindowRange, ms []*labels.Matcher,
) (*touchedWindows, error) {
	unknown, waiting := q.unknownTo(stored)
	if len(unknown.Generations)+len(waiting) == 0 {
		return nil, nil
	}
	late := q.samplesOf(unknown, stored, r)
	found, err := late.selectSeries(charge.source(ctx), late.mint, late.maxt, ms)
	if err != nil || len(found.entries) == 0 {
		return nil, err
	}
	s, needed := &touchedWindows{days: make([][]int32, len(found.entries))}, make([]bool, len(stored))
	for i, e := range found.entries {
		var days []int32
		if e.ref != 0 {
			days = slices.Clone(waiting)
		}
		for _, row := range e.rows {
			days = append(days, late.dayAmong(stored, row))
		}
		slices.Sort(days)
		s.days[i] = slices.Compact(days)
		for _, day := range s.days[i] {
			needed[day] = true
		}
	}
	whole := &view.View{Epochs: unknown.Epochs}
	for day, g := range stored {
		if needed[day] {
			whole.Generations = append(whole.Generations, q.day(g.ID.Start).Raw...)
		}
	}
	all := q.samplesOf(whole, stored, r)
	if s.samples, err = all.SelectColumns(charge.source(ctx), all.mint, all.maxt, ms...); err != nil {
		return nil, err
	}
	s.samples.entries, _ = divideEntries(s.samples.entries, found.entries)
	for i := range s.samples.entries {
		e := &s.samples.entries[i]
		e.rows = slices.DeleteFunc(e.rows, func(row rowPlace) bool { return !s.lacks(i, all.dayAmong(stored, row)) })
	}
	return s, nil
}

// unknownTo returns a view of the samples that stored windows lack, and the indexes of the days with samples in memory.
func (q *Querier) unknownTo(stored []*view.Generation) (unknown *view.View, waiting []int32) {
	unknown = &view.View{}
	days := q.days()
	for i, g := range stored {
		for days[0].Start < g.ID.Start {
			days = days[1:]
		}
		for _, raw := range days[0].Raw {
			if !slices.Contains(g.Derivation().Sources, raw.ID.Generation) {
				unknown.Generations = append(unknown.Generations, raw)
			}
		}
		if days[0].Waiting {
			waiting = append(waiting, int32(i))
		}
	}
	if len(waiting) > 0 {
		unknown.Epochs = slices.DeleteFunc(slices.Clone(q.view.Epochs), func(e *view.Epoch) bool { return e.Flushed })
	}
	return unknown, waiting
}

// samplesOf returns a querier of the samples in v that belong into the wanted windows of stored. Like a stored window,
// it includes samples that have expired or lie outside of q's range. It is void when q is closed.
func (q *Querier) samplesOf(v *view.View, stored []*view.Generation, r WindowRange) *Querier {
	var widest int64
	for _, g := range stored {
		widest = max(widest, g.ID.WindowWidth().Milliseconds())
	}
	first, last := stored[0].ID.Start, stored[len(stored)-1].End()-1
	mint, maxt := max(first+widest, r.Min)-widest, min(last-widest, r.Max)+widest
	inner := &Querier{
		storage: q.storage, view: v, tenant: q.tenant, parent: q, asked: mint, mint: mint, maxt: maxt, now: q.now, expiry: lifetime.Never(),
		readers: make([]generationReader, 0, len(v.Generations)),
	}
	inner.collect()
	return inner
}

// dayAmong returns the index of the generation in stored on whose day a row of q lies.
func (q *Querier) dayAmong(stored []*view.Generation, row rowPlace) int32 {
	start := q.readers[row.reader].held.ID.Start
	return int32(sort.Search(len(stored), func(i int) bool { return stored[i].ID.Start >= start }))
}

// divideEntries returns an entry for each of wanted, with the places that it has in list, and the rest of list in its memory.
func divideEntries(list, wanted []entry) (picked, rest []entry) {
	picked, rest = make([]entry, len(wanted)), list[:0]
	for i, w := range wanted {
		at, found := slices.BinarySearchFunc(list, w.labels, func(e entry, ls labels.Labels) int { return labels.Compare(e.labels, ls) })
		rest, list = append(rest, list[:at]...), list[at:]
		picked[i].labels = w.labels
		if found {
			picked[i], list = list[0], list[1:]
		}
	}
	return picked, append(rest, list...)
}

// takeFrom moves the touched series out of a selection.
func (s *touchedWindows) takeFrom(all *storedWindows) {
	own := *all
	own.entries, all.entries = divideEntries(all.entries, s.samples.entries)
	s.storedWindows = &own
}

// lacks reports whether the stored windows of a day lack samples of series i.
func (s *touchedWindows) lacks(i int, day int32) bool {
	_, found := slices.BinarySearch(s.days[i], day)
	return found
}

func (s *touchedWindows) windows() windowReader {
	return &touchedWindowReader{set: s, stored: s.reader(), samples: s.samples.Reader()}
}

// touchedWindowReader reads touched windows for one goroutine.
type touchedWindowReader struct {
	set     *touchedWindows
	stored  *storedWindowReader
	samples *ColumnReader
	made    window.Windows
}

// join goes day by day, so that a window across midnight is rounded as after a merge.
func (r *touchedWindowReader) join(ctx context.Context, i int, w *window.Windows) error {
	c, err := r.samples.Read(ctx, i)
	if err != nil {
		return err
	}
	ls, rows := r.set.entries[i].labels, r.set.entries[i].rows
	for _, day := range r.set.days[i] {
		earlier := sort.Search(len(rows), func(k int) bool { return rows[k].reader >= day })
		if err := r.stored.joinRows(ls, rows[:earlier], w); err != nil {
			return err
		}
		if rows = rows[earlier:]; len(rows) > 0 && rows[0].reader == day {
			rows = rows[1:]
		}
		g := r.set.readers[day].held
		samples := samplesBetween(c, g.ID.Start, g.End())
		r.made.Reset()
		if err := r.made.AppendColumns(&samples, g.ID.WindowWidth().Milliseconds()); err != nil {
			return err
		}
		r.set.keep(ls, int(day), 0, 0, &r.made)
		w.Join(&r.made)
	}
	return r.stored.joinRows(ls, rows, w)
}

// samplesBetween returns the samples in [start, end), in the memory of c.
func samplesBetween(c *chunks.Columns, start, end int64) chunks.Columns {
	from, _ := slices.BinarySearch(c.Times, start)
	to, _ := slices.BinarySearch(c.Times, end)
	before := func(t int64) int {
		return sort.Search(len(c.Histograms), func(i int) bool { return c.Histograms[i].Time >= t })
	}
	return chunks.Columns{Times: c.Times[from:to], Values: c.Values[from:to], Histograms: c.Histograms[before(start):before(end)]}
}

// Close gives back what the readers hold.
func (r *touchedWindowReader) Close() {
	r.stored.Close()
	r.samples.Close()
}
