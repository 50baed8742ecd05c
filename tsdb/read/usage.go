package read

import (
	"context"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

// Usage calls visit once for each series that matches one of the selectors and has samples or
// outlasting windows in the querier's range. No selector means all series. Metrics come in the
// order of their names. Nothing else may use the querier meanwhile.
//
// It selects one metric at a time, and a large metric in pieces. It counts
// samples by the headers of chunks, and decodes a series only if its chunks overlap or cross
// an end of the range. The series of a generation divide its disk space, which sizes has.
func (q *Querier) Usage(
	ctx context.Context, selectors [][]*labels.Matcher, sizes map[block.ID]uint64, visit func(labels.Labels, series.Usage) error,
) error {
	if len(selectors) == 0 {
		selectors = [][]*labels.Matcher{nil}
	}
	names := []string{""} // series without a name
	for _, ms := range selectors {
		found, _, err := q.LabelValues(ctx, series.MetricName, nil, ms...)
		if err != nil {
			return err
		}
		names = append(names, found...)
	}
	slices.Sort(names)
	walk := usageWalk{visit: visit}
	for _, from := range append([]*Querier{q}, q.outlasting()...) {
		source, err := newUsageSource(from, sizes)
		if err != nil {
			return err
		}
		walk.sources = append(walk.sources, source)
	}
	ctx = series.WithBudget(ctx, nil) // Most chunks are not decoded, and no series stays in memory.
	for _, name := range slices.Compact(names) {
		for i := range selectors {
			if err := walk.metric(ctx, name, selectors[i], selectors[:i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// usageWalk is the state of one call of Usage.
type usageWalk struct {
	sources []usageSource // the samples, then the windows of each width
	visit   func(labels.Labels, series.Usage) error
}

// usageSource is a querier with the overhead of each of its readers.
type usageSource struct {
	*Querier
	overheads []block.Overhead
}

func newUsageSource(q *Querier, sizes map[block.ID]uint64) (usageSource, error) {
	from := usageSource{Querier: q}
	for i := range q.readers {
		r := &q.readers[i]
		// Without facts: a walk over all series would evict what queries have cached.
		r.Reader = block.NewReader(q.storage.Rows, r.held.Generation)
		overhead, err := r.Overhead(sizes[r.held.ID])
		if err != nil && !block.IsDamage(err) { // reading the rows reports damage
			return from, err
		}
		from.overheads = append(from.overheads, overhead)
	}
	return from, nil
}

// metric visits the series of one metric that satisfy ms and none of the earlier selectors.
func (w *usageWalk) metric(ctx context.Context, name string, ms []*labels.Matcher, earlier [][]*labels.Matcher) error {
	if slices.ContainsFunc(ms, func(m *labels.Matcher) bool { return m.Name == series.MetricName && !m.Matches(name) }) {
		return nil
	}
	ms = append([]*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, series.MetricName, name)}, ms...)
	memory := series.NewLease(ctx)
	defer memory.Release()
	ctx = series.WithMemory(ctx, memory)
	lists := make([]*selection, len(w.sources))
	for i, from := range w.sources {
		var err error
		if lists[i], err = from.selectFirst(ctx, from.mint, from.maxt, ms, listing{pieces: true}); err != nil {
			return err
		}
	}
	raw := w.sources[0]
	set := raw.columnSet(ctx, raw.mint, raw.maxt)
	set.entries = lists[0].entries
	reader := set.Reader()
	defer reader.Close()
	for ls, more := lowestLabels(lists); more; ls, more = lowestLabels(lists) {
		use, err := w.take(ctx, lists, reader, ls, !matchesAny(ls, earlier))
		if err == nil && use.First <= use.Last {
			err = w.visit(ls, use)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// take removes a series from the front of the lists, and returns its usage if that is wanted. The
// reader's set is the present piece of the first list.
func (w *usageWalk) take(ctx context.Context, lists []*selection, r *ColumnReader, ls labels.Labels, wanted bool) (series.Usage, error) {
	use := series.Usage{First: math.MaxInt64, Last: math.MinInt64}
	for i, list := range lists {
		if len(list.entries) == 0 || !labels.Equal(list.entries[0].labels, ls) {
			continue
		}
		switch {
		case !wanted:
		case i > 0:
			w.sources[i].addWindows(&use, &list.entries[0])
		default:
			if err := w.sources[0].addSamples(ctx, &use, r, r.set.Len()-len(list.entries)); err != nil {
				return use, err
			}
		}
		list.entries = list.entries[1:]
		if len(list.entries) > 0 {
			continue
		}
		if err := list.advance(); err != nil {
			return use, err
		}
		if i == 0 {
			r.turnTo(list.entries)
		}
	}
	return use, nil
}

func matchesAny(ls labels.Labels, selectors [][]*labels.Matcher) bool {
	return slices.ContainsFunc(selectors, func(ms []*labels.Matcher) bool { return labels.Selector(ms).Matches(ls) })
}

// lowestLabels returns the lowest label set at the front of sorted lists.
func lowestLabels(lists []*selection) (lowest labels.Labels, found bool) {
	for _, s := range lists {
		if list := s.entries; len(list) > 0 && (!found || labels.Compare(list[0].labels, lowest) < 0) {
			lowest, found = list[0].labels, true
		}
	}
	return lowest, found
}

// addWindows adds a series of which only windows are left. Its times are those of its
// partitions.
func (s usageSource) addWindows(use *series.Usage, e *entry) {
	for _, row := range e.rows {
		summary := s.readers[row.reader].flushes[0]
		first, last := max(summary.MinTime, s.mint), min(summary.MaxTime, s.maxt)
		share := float64(last-first+1) / float64(summary.MaxTime-summary.MinTime+1)
		use.SampleBytes += share * s.overheads[row.reader].WindowsPerSeries
		use.DiskBytes += share * (s.overheads[row.reader].WindowsPerSeries + s.overheads[row.reader].IndexPerSeries)
		use.First, use.Last = min(use.First, first), max(use.Last, last)
	}
}

// addSamples fills an empty usage with the samples of series i of the reader's set.
func (s usageSource) addSamples(ctx context.Context, use *series.Usage, r *ColumnReader, i int) error {
	if err := r.tick(ctx); err != nil {
		return err
	}
	e := &r.set.entries[i]
	r.mint = s.oldestOf(e, s.mint)
	if err := r.collect(ctx, i); err != nil {
		return err
	}
	stored, disjoint := *use, true
	for k := range r.sources {
		c := &r.sources[k]
		if c.MaxTime < r.mint || c.MinTime > s.maxt {
			continue
		}
		// In memory, only the header of an open chunk of floats is sure to describe its samples.
		disjoint = disjoint && (c.reader >= 0 || c.Encoding == chunks.EncFloat) && c.MinTime > stored.Last
		stored.Samples += int64(c.Count)
		stored.First, stored.Last = min(stored.First, c.MinTime), max(stored.Last, c.MaxTime)
		bytes := float64(len(c.Data))
		if c.sealed >= 0 {
			bytes = r.cursors[c.reader].EntryBytes(&r.entries[c.sealed]) + float64(c.Count)*s.overheads[c.reader].TimesPerSample
		}
		stored.SampleBytes += bytes
		if c.reader >= 0 {
			bytes *= 1 - s.overheads[c.reader].Saved
		}
		stored.DiskBytes += bytes
	}
	if !disjoint || stored.First < r.mint || stored.Last > s.maxt {
		if err := r.recount(ctx, i, &stored); err != nil {
			return err
		}
	}
	if stored.Samples == 0 {
		return nil
	}
	for _, row := range e.rows {
		stored.DiskBytes += s.overheads[row.reader].IndexPerSeries
	}
	if len(e.rows) == 0 { // only in memory
		stored.DiskBytes += float64(e.labels.ByteSize())
	}
	*use = stored
	return nil
}

// recount decodes series i, and reduces a usage of whole chunks to the samples in the range.
func (r *ColumnReader) recount(ctx context.Context, i int, use *series.Usage) error {
	c, err := r.Read(ctx, i)
	if err != nil {
		return err
	}
	share := float64(c.Len()) / float64(max(use.Samples, 1))
	use.SampleBytes, use.DiskBytes = share*use.SampleBytes, share*use.DiskBytes
	use.Samples, use.First, use.Last = int64(c.Len()), math.MaxInt64, math.MinInt64
	if n := len(c.Times); n > 0 {
		use.First, use.Last = c.Times[0], c.Times[n-1]
	}
	if n := len(c.Histograms); n > 0 {
		use.First, use.Last = min(use.First, c.Histograms[0].Time), max(use.Last, c.Histograms[n-1].Time)
	}
	return nil
}
