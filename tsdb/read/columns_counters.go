package read

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/chunks"
)

// histogramMemory is where a reader puts histograms, in one form or the other.
type histogramMemory struct {
	samples    []chunks.Sample
	counters   chunks.Counters
	totalsOnly bool // counters need no buckets
}

// AcceptCounters lets Read give chunks.Counters in place of the samples of a series that they
// can hold. With totalsOnly they may lack buckets. Last must not be called afterwards.
func (r *ColumnReader) AcceptCounters(totalsOnly bool) {
	r.head.Records = true
	r.histograms.totalsOnly = totalsOnly
}

// decodeCounters decodes the sources of series i straight into counters. If that is not ok it
// leaves sources that decode can read.
func (r *ColumnReader) decodeCounters(ctx context.Context, i int) (ok bool, err error) {
	r.histograms.counters.Begin(r.mint, r.set.maxt, r.histograms.totalsOnly)
	ok = true
	for k := 0; k < len(r.sources) && ok; k++ {
		ok = r.histograms.counters.AddChunk(&r.sources[k].Chunk) // not if its samples lie among those before
	}
	if ok {
		r.out = chunks.Columns{Histograms: r.out.Histograms[:0], Counters: &r.histograms.counters}
		return true, nil
	}
	if r.head.GaveRecords {
		r.head.Records = false
		err = r.findSources(ctx, i)
		r.head.Records = true
	}
	return false, err
}

// makeCounters replaces the samples that decode has found by counters, if these can hold
// them. It is for series with late samples, or with floats as stale markers.
func (r *ColumnReader) makeCounters() {
	if slices.ContainsFunc(r.out.Values, func(v float64) bool { return !value.IsStaleNaN(v) }) {
		return
	}
	r.histograms.counters.Begin(r.mint, r.set.maxt, r.histograms.totalsOnly)
	if r.histograms.counters.AddSamples(r.out.Histograms) {
		r.out = chunks.Columns{Histograms: r.out.Histograms[:0], Counters: &r.histograms.counters}
	}
}
