package transfer

import (
	"maps"
	"slices"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/series"
)

// seen is the times and metrics that an import has read.
type seen struct {
	times   reach
	metrics map[string]bool // nil: they exceed gap.NamesBytesMax
	bytes   int             // of the metrics. It grows with each change of them.
}

func newSeen() seen { return seen{times: nowhere, metrics: map[string]bool{}} }

// timesIn returns the times of the samples in a request.
func timesIn(b *series.Batch) reach {
	times := nowhere
	for _, t := range b.Timestamps {
		times = times.with(t)
	}
	for _, h := range b.Histograms {
		times = times.with(h.Timestamp)
	}
	return times
}

// include adds a request with its times.
func (s *seen) include(b *series.Batch, times reach) {
	s.times = s.times.hull(times)
	for i := 0; i < len(b.Rows) && s.metrics != nil; i++ {
		s.includeName(b.Labels(i).Get(series.MetricName))
	}
}

func (s *seen) includeName(name []byte) {
	if s.metrics != nil && !s.metrics[string(name)] {
		s.metrics[string(name)] = true
		s.bytes += gap.NamesBytes(string(name))
	}
	if s.bytes > gap.NamesBytesMax {
		s.metrics = nil
	}
}

func (s *seen) names() []string { return slices.Sorted(maps.Keys(s.metrics)) }
