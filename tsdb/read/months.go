package read

import (
	"slices"

	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// monthSourcesMin is how many generations a month must replace to be read.
const monthSourcesMin = 4

// UseMonths has the querier read months in place of their days, and returns how many. It
// must be called before any selection. The samples stay the same. A selection may gain
// series that have none in the range, so label and series listings must not use it.
func (q *Querier) UseMonths() (used int) {
	if len(q.readers) < monthSourcesMin {
		return 0
	}
	for _, m := range q.view.MonthsOf(q.tenant) {
		if m.ID.Resolution != block.Raw || m.ID.Start > q.maxt || m.End() <= q.mint {
			continue
		}
		var days []*view.Generation
		for i := range q.readers {
			if g := q.readers[i].held; copies(m, g) {
				days = append(days, g)
			}
		}
		if !q.prefers(m, days) {
			continue
		}
		copied := func(r generationReader) bool { return copies(m, r.held) }
		q.readers[slices.IndexFunc(q.readers, copied)] = generationReader{
			Reader: block.NewReader(q.storage.Rows, m.Generation.Generation).With(q.storage.Facts), held: m.Generation, flushes: m.Flushes,
		}
		q.readers = slices.DeleteFunc(q.readers, copied)
		used++
	}
	return used
}

// windowMonths returns stored with months in place of their days. Windows are not a set,
// so a month counts only if its other days have no window in the range, and no other
// generation lies between its days.
func (q *Querier) windowMonths(stored []*view.Generation, r *WindowRange) []*view.Generation {
	for _, m := range q.view.MonthsOf(q.tenant) {
		if m.ID.Resolution == block.Raw {
			continue
		}
		width := m.ID.WindowWidth().Milliseconds()
		first, last := window.EndOf(r.Min, width), window.EndOf(r.Max, width)
		from := slices.IndexFunc(stored, func(g *view.Generation) bool { return copies(m, g) })
		if from < 0 {
			continue
		}
		to, complete := from, true
		for _, day := range m.Sources {
			if to < len(stored) && stored[to].ID == day.ID {
				to++
			} else if day.End() >= first && day.ID.Start <= last {
				complete = false
			}
		}
		if complete && q.prefers(m, stored[from:to]) {
			stored = slices.Concat(stored[:from], []*view.Generation{m.Generation}, stored[to:])
		}
	}
	return stored
}

// copies reports whether g is a source of the month.
func copies(m view.Month, g *view.Generation) bool {
	return g.ID.Start >= m.ID.Start && g.ID.Start < m.End() &&
		slices.ContainsFunc(m.Sources, func(source *view.Generation) bool { return source.ID == g.ID })
}

// prefers reports whether a month is better to read than some of its days. It is not if it
// is damaged, or if its other days add more than a quarter to the series.
func (q *Querier) prefers(m view.Month, days []*view.Generation) bool {
	if len(days) < monthSourcesMin || q.storage.Damages.Affects(m.ID) {
		return false
	}
	return len(days) == len(m.Sources) || slices.ContainsFunc(days, func(g *view.Generation) bool {
		return 4*uint64(m.Flushes[0].NewSeries) <= 5*uint64(g.Flushes[0].NewSeries)
	})
}

// Affects reports whether damage was met in a sealed generation.
func (d *Damages) Affects(id block.ID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, samples := d.found[Damage{id, 0}]
	_, index := d.found[Damage{id, DamagedIndex}]
	return samples || index
}
