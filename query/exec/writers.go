package exec

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/series/writers"
)

// noteWriters warns if the start timestamps of series i show several writers, and reports whether they do.
func (f *rangeFunction) noteWriters(sc *rangeScratch, i int, c counterValues, starts []int64, resets []int32) (several bool) {
	if len(resets) == 0 || slices.IsSorted(starts) {
		return false
	}
	var turns writers.Turns
	var last int64
	for k, start := range starts {
		at, value := c.at(k)
		if turns.Add(start, at, value) {
			several, last = true, at
		}
	}
	if !several {
		return false
	}
	name := cmp.Or(f.vs.Name, f.series[i].Labels.Get(model.MetricNameLabel))
	if witness, ok := witnessOf(f.ctx); ok {
		witness.Writers(writers.Sighting{Metric: name, At: last})
	}
	if name != sc.falselyReset {
		sc.falselyReset = name
		f.query.noteError(placed(fmt.Errorf("%w: several senders write the same series of %q, so its rate is wrong: "+
			"its start timestamp keeps going back. Give each OpenTelemetry process its own service.instance.id",
			annotations.PromQLWarning, name), f.argument))
	}
	return true
}

// noteDenseResets is noteResets for histograms in dense form. They lack start timestamps, so a suspect series is read again.
func (s *overSelector) noteDenseResets(sc *rangeScratch, i int, h *chunks.Counters) error {
	if len(h.Resets) == 0 {
		return nil
	}
	name := cmp.Or(s.selection.vs.Name, s.series[i].Labels.Get(model.MetricNameLabel))
	if name == sc.falselyReset { // One series is enough for the warning.
		return nil
	}
	var starts []int64
	if alternates(h) {
		r := s.set.Reader()
		defer r.Close()
		c, err := r.Read(s.selection.ctx, i)
		if err != nil {
			return cmp.Or(ended(s.selection.ctx), err)
		}
		for _, sample := range c.Histograms {
			if k := len(starts); k < len(h.Times) && sample.Time == h.Times[k] { // The others are stale markers.
				starts = append(starts, sample.Start)
			}
		}
	}
	counts := counterValues{len(h.Times), func(k int) (int64, float64) { return h.Times[k], h.Samples[k].Count }}
	s.judgeResets(sc, i, counts, starts, h.Resets)
	return nil
}

// turnSamplesMax is within how many samples the values of several writers are expected to fall and to recover.
const turnSamplesMax = 16

// alternates reports whether the count soon regains its level after some reset, and falls again unless the range is short.
// After a restart it seldom does.
func alternates(h *chunks.Counters) bool {
	for i, reset := range h.Resets {
		from, to := int(reset), min(int(reset)+turnSamplesMax, len(h.Samples))
		recovers := slices.ContainsFunc(h.Samples[from:to], func(d chunks.Dense) bool { return d.Count >= h.Samples[from-1].Count })
		fallsAgain := i+1 < len(h.Resets) && int(h.Resets[i+1]) <= to
		if recovers && (fallsAgain || len(h.Samples) <= turnSamplesMax) {
			return true
		}
	}
	return false
}

// mayResetFalsely reports whether a summary has the resets of several senders.
func mayResetFalsely(summary *chunks.Summary, metric string) bool {
	fallsOften := len(summary.Resets)*turnSamplesMax >= summary.Count
	return keepsRising(summary.Resets) || fallsOften && namesCounter(metric)
}
