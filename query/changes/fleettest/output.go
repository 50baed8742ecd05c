package fleettest

import (
	"bufio"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/series"
)

// Batches passes all samples to store, in batches of 1,000 series. A batch is valid only during the call.
func (f *Fleet) Batches(store func(*series.Batch)) {
	var batch series.Batch
	for some := range slices.Chunk(f.Series, 1000) {
		batch.Reset()
		for _, s := range some {
			batch.AddSeries(s.Labels)
			for i, v := range s.values {
				switch {
				case s.histograms != nil && !math.IsNaN(v):
					batch.AddHistogram(series.Histogram{Timestamp: f.timestamp(s, i), Float: s.histograms[i]})
				case !math.IsNaN(v) || value.IsStaleNaN(v):
					batch.AddSample(f.timestamp(s, i), 0, v)
				}
			}
		}
		store(&batch)
	}
}

// WriteText writes Prometheus's text format with timestamps, for "varve import text".
// That format has no stale markers, so a series that stops lingers for five minutes.
func (f *Fleet) WriteText(to io.Writer) error {
	out := bufio.NewWriter(to)
	for _, s := range f.Series {
		name := s.Labels.Get("__name__") + with(s.Labels, "__name__", "").StringNoSpace()
		if s.histograms != nil {
			return fmt.Errorf("the text format cannot hold the native histogram %s", name)
		}
		for i, v := range s.values {
			if !math.IsNaN(v) {
				fmt.Fprintln(out, name, v, f.timestamp(s, i))
			}
		}
	}
	return out.Flush()
}

func (f *Fleet) timestamp(s Series, i int) int64 { return 1000*f.times[s.first+i] - s.earlyMilli }
