package read

import (
	"cmp"
	"context"
	"slices"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
)

// summarizer is what a ColumnReader needs for Summarize.
type summarizer struct {
	pages []openPage // by reader of the querier

	// Of the series being read:
	kept      []placedSummary // by first time
	rest      entry           // the places that are read as samples
	made, all chunks.Summary
	decoded   int
}

// placedSummary is the summary of a series in one generation. It is not empty.
type placedSummary struct {
	*chunks.Summary
	place rowPlace
}

// Summarize returns the summary of series i in the set's range, which is valid until the next
// call, and how many samples it decoded. It returns nil if the series must be read instead: it
// has histograms, no generation lies within the range, or the summary would not be exact.
//
//  1. Take a summary for each sealed generation that lies within the series's range. That range
//     begins where the series has not expired.
//  2. Decode all other places: the two ends, the flushes and the memory.
//  3. Join both in order of time. If anything lies within a summary's times, as a late sample
//     does, count that generation among the other places and repeat from 2.
//
// The budget is charged as by Read, so a limit does not depend on what is cached.
func (r *ColumnReader) Summarize(ctx context.Context, i int, kind chunks.SummaryKind) (summary *chunks.Summary, decoded int, err error) {
	if err := cmp.Or(r.tick(ctx), r.ensureRows(ctx, i)); err != nil {
		return nil, 0, err
	}
	if slices.ContainsFunc(r.rowsOf(i), func(s source) bool { return s.Encoding.HoldsHistograms() }) {
		return nil, 0, nil
	}
	if r.summarizer == nil {
		r.summarizer = &summarizer{pages: make([]openPage, len(r.cursors))}
	}
	s, e := r.summarizer, &r.set.entries[i]
	r.mint = r.set.q.oldestOf(e, r.set.mint)
	if !r.findSummaries(e, kind) {
		return nil, s.decoded, nil
	}
	for joined := false; !joined; {
		if ok, err := r.decodeRest(i); !ok {
			return nil, s.decoded, err
		}
		s.decoded += len(r.out.Times)
		joined = s.join(&r.out, kind)
	}
	if s.all.Count == 0 || !s.all.Exact() {
		return nil, s.decoded, nil
	}
	for _, kept := range s.kept {
		r.bill.owed += 8 * int64(kept.Count)
	}
	return &s.all, s.decoded, r.charge()
}

// findSummaries divides the places of a series into kept and rest. It reports whether there are
// summaries, and they are exact together.
func (r *ColumnReader) findSummaries(e *entry, kind chunks.SummaryKind) bool {
	s := r.summarizer
	s.kept = s.kept[:0]
	s.rest = entry{ref: e.ref, rows: s.rest.rows[:0]}
	s.decoded = 0
	s.all.Reset(kind)
	for _, place := range e.rows {
		switch summary := r.summaryAt(place, kind); {
		case summary == nil || summary == tooManyResets:
			s.rest.rows = append(s.rest.rows, place)
		case summary.Count > 0:
			s.kept = append(s.kept, placedSummary{summary, place})
			s.all.Join(summary) // Exact does not depend on the order
			if !s.all.Exact() {
				return false
			}
		}
	}
	slices.SortFunc(s.kept, func(a, b placedSummary) int { return cmp.Compare(a.FirstTime, b.FirstTime) })
	return len(s.kept) > 0
}

// summaryAt returns the summary of a series in a generation. It returns nil unless the generation
// is sealed, within the range and readable. Reading it as samples then reports the error.
func (r *ColumnReader) summaryAt(place rowPlace, kind chunks.SummaryKind) *chunks.Summary {
	g := &r.set.q.readers[place.reader]
	if !g.Sealed() || g.flushes[0].MinTime < r.mint || g.flushes[0].MaxTime > r.set.maxt {
		return nil
	}
	cache, page := r.set.q.storage.Summaries, &r.summarizer.pages[place.reader]
	key := summaryKey{g.held.ID, place.ordinal / summaryPageSeries, kind}
	if page.summaries == nil || page.key != key {
		cache.keep(*page)
		*page = openPage{key: key, summaries: cache.Get(key)}
	}
	at := place.ordinal % summaryPageSeries
	if page.summaries == nil || page.summaries[at] == nil {
		if r.makeSummary(place, kind) != nil {
			return nil
		}
		page.add(place.ordinal, &r.summarizer.made)
	}
	return page.summaries[at]
}

// makeSummary sets made to the summary of a series in a generation that lies within the range.
func (r *ColumnReader) makeSummary(place rowPlace, kind chunks.SummaryKind) error {
	c, err := r.cursor(int(place.reader))
	if err != nil {
		return err
	}
	if r.entries, err = c.Entries(r.entries[:0], place.ordinal); err != nil {
		return err
	}
	s := r.summarizer
	s.made.Reset(kind)
	for k := range r.entries {
		e := &r.entries[k]
		r.values = slices.Grow(r.values[:0], e.Len())[:e.Len()]
		if err := c.PartOf(r.values, e, column.Part{To: e.Len(), Sieve: s.made.Sieve()}); err != nil {
			return err
		}
		s.made.Add(c.Timestamps(e), r.values, c.Facts())
		s.decoded += e.Len()
	}
	return nil
}

// decodeRest sets out to the samples of series i that no summary stands for. It reports whether
// they are floats and readable.
func (r *ColumnReader) decodeRest(i int) (ok bool, err error) {
	rest := &r.summarizer.rest
	r.sources = r.sources[:0]
	if err := r.collectSealed(rest); err != nil {
		return false, err
	}
	r.sources = append(r.sources, r.rowsOf(i)...)
	if err := r.collectMemory(rest); err != nil || rest.ref != 0 && r.head.GaveRecords {
		return false, err
	}
	r.sortSources()
	r.gatherer.Begin()
	pick := r.pick
	r.pick = nil // it would take the rest for the whole series
	_, failed := r.decode()
	r.pick = pick
	return failed == nil && len(r.out.Histograms) == 0, nil // Read names the damage
}

// join sets all to the summaries and the floats of c. It moves the summaries that overlap
// anything to the rest, and reports whether there were none.
func (s *summarizer) join(c *chunks.Columns, kind chunks.SummaryKind) bool {
	s.all.Reset(kind)
	times, values, apart := c.Times, c.Values, s.kept[:0]
	for _, kept := range s.kept {
		if len(times) > 0 && times[0] < kept.FirstTime {
			n, _ := slices.BinarySearch(times, kept.FirstTime)
			s.all.Add(times[:n], values[:n], c.Known)
			times, values = times[n:], values[n:]
		}
		if len(times) > 0 && times[0] <= kept.LastTime || s.all.Count > 0 && s.all.LastTime >= kept.FirstTime {
			s.rest.rows = append(s.rest.rows, kept.place)
			continue
		}
		s.all.Join(kept.Summary)
		apart = append(apart, kept)
	}
	s.all.Add(times, values, c.Known)
	joined := len(apart) == len(s.kept)
	s.kept = apart
	return joined
}
