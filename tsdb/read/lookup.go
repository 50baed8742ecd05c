package read

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/head"
	"github.com/varve-db/varve/tsdb/view"
)

// Sought are series of which the stored samples at some times are wanted. They are numbered from 0.
type Sought interface {
	Len() int
	Labels(i int) series.Labels
	// Within covers those wanted times of a series that lie in times. It reports false if there are none.
	Within(i int, times head.Span) (head.Span, bool)
	// Meet gets a stored sample, perhaps one of a time that is not wanted.
	Meet(i int, stored chunks.Sample)
}

// Lookup reads series by their exact labels from the generations of a view. It leaves out the flushes that the view
// has in memory, and what is damaged.
type Lookup struct{ q *Querier }

// Lookup returns a lookup of a tenant's samples within times. It is valid while the caller holds v.
func (s *Storage) Lookup(v *view.View, tenant series.TenantID, times head.Span) Lookup {
	return Lookup{s.querierOf(v, tenant, times.Min, times.Max)}
}

// Empty reports whether no generation has samples of those times. The zero Lookup is empty.
func (l Lookup) Empty() bool { return l.q == nil || len(l.q.readers) == 0 }

// Read hands sought what the generations have of it.
func (l Lookup) Read(ctx context.Context, sought Sought) error {
	for reader := range l.q.readers {
		found, err := l.find(reader, sought)
		if err != nil {
			return err
		}
		for some := range slices.Chunk(found, blockSeries) {
			if err := l.read(ctx, reader, some, sought); err != nil {
				return err
			}
		}
	}
	return nil
}

// foundSeries is a sought series in one generation.
type foundSeries struct {
	number  int // in Sought
	times   head.Span
	ordinal uint32
}

// find returns the sought series that a generation has, if their times lie within its own.
func (l Lookup) find(reader int, sought Sought) (found []foundSeries, err error) {
	r := &l.q.readers[reader]
	stored := head.Span{Min: r.flushes[0].MinTime, Max: r.flushes[0].MaxTime}
	for i := range r.flushes {
		stored = stored.With(head.Span{Min: r.flushes[i].MinTime, Max: r.flushes[i].MaxTime})
	}
	var wanted []foundSeries
	var sets []series.Labels
	for i := range sought.Len() {
		if times, ok := sought.Within(i, stored); ok && r.overlaps(times.Min, times.Max) {
			wanted = append(wanted, foundSeries{number: i, times: times})
			sets = append(sets, sought.Labels(i))
		}
	}
	if len(wanted) == 0 {
		return nil, nil
	}
	err = r.Find(sets, func(set int, ordinal uint32) {
		wanted[set].ordinal = ordinal
		found = append(found, wanted[set])
	})
	return found, l.q.tolerate(err, r.held.ID, DamagedIndex)
}

// read hands sought the samples of a block of series in one generation.
func (l Lookup) read(ctx context.Context, reader int, found []foundSeries, sought Sought) error {
	entries := make([]entry, len(found))
	times := found[0].times
	for i, f := range found {
		entries[i].rows = []rowPlace{{reader: int32(reader), ordinal: f.ordinal}}
		times = times.With(f.times)
	}
	loader := newLoader(ctx, l.q, nil, times.Min, times.Max)
	loader.lists = make([][]chunks.Chunk, len(found))
	if err := loader.loadReader(reader, entries, new(int)); err != nil {
		return err
	}
	var it chunks.Iterator
	for i, f := range found {
		// A damaged chunk only ends the loop below. Queries report it, and a sender could do nothing but retry for ever.
		it.Reset(loader.lists[i], f.times.Min, f.times.Max)
		for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
			sought.Meet(f.number, sampleAt(&it, kind))
		}
	}
	return ctx.Err()
}

// sampleAt returns the sample at which it stands, without its start timestamp.
func sampleAt(it *chunks.Iterator, kind chunkenc.ValueType) chunks.Sample {
	switch kind {
	case chunkenc.ValHistogram:
		t, h := it.AtHistogram(nil)
		return chunks.Sample{Time: t, Histogram: chunks.AppendHistogram(nil, h)}
	case chunkenc.ValFloatHistogram:
		t, h := it.AtFloatHistogram(nil)
		return chunks.Sample{Time: t, Histogram: chunks.AppendFloatHistogram(nil, h)}
	default:
		return chunks.FloatSample(it.At())
	}
}
