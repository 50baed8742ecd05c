package window

import (
	"time"

	"github.com/prometheus/prometheus/model/histogram"

	aggregates "github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/internal/metricsql/native"
)

// This file answers rate, increase and delta over a native histogram from downsampled data, with the semantics of
// MetricsQL. MetricsQL is the language of VictoriaMetrics, and "dialect" in names refers to it. Unlike PromQL, it does
// not extrapolate, and it starts from the last sample before the range. query/exec/windowed_histogram.go is the caller.
//
// Downsampled data has one row for each fixed period, such as an hour. A row summarizes the samples of its period, and
// keeps the first and the last of them.

// DialectHistograms evaluates one function call for one series, step by step.
type DialectHistograms struct {
	times dialectRows
	rows  aggregates.Histograms
	step  aggregates.Histograms // the rows of the step at hand
}

// NewDialectHistograms prepares a call for the rows of a series. No row may be empty, and times must be rows.Times().
func NewDialectHistograms(call *native.Window, rows aggregates.Histograms, times *aggregates.Windows) *DialectHistograms {
	return &DialectHistograms{times: dialectRows{call: call, Windows: times}, rows: rows}
}

// At returns the result of step i of the query, or nil if the step has fewer than two samples. b says which rows each
// step covers. isEstimate says that the raw samples might give another result. An error says that some histograms have
// exponential buckets and others custom ones.
func (d *DialectHistograms) At(b *Bounds, i int) (h *histogram.FloatHistogram, isEstimate bool, err error) {
	r := &d.times
	// The step covers the rows [s.From, s.To). s.Earlier says that there is a usable row before them.
	s, _ := r.locate(b, i)
	if s.From == s.To {
		return nil, r.unsure, nil
	}
	d.step = d.step[:0]
	// Start from the last sample before the range, if no sample is missing after it (joins), or if the function also
	// counts growth during a pause of the series. That sample becomes a row of its own.
	if s.Earlier && (r.call.SpansPauses() || r.joins(&s)) {
		earlier := &d.rows[s.From-1]
		d.step = append(d.step, aggregates.HistogramWindow{FirstTime: earlier.LastTime, Count: 1, First: earlier.Last, Last: earlier.Last})
	}
	d.step = append(d.step, d.rows[s.From:s.To]...)
	elapsed := time.Duration(r.LastTime[s.To-1]-d.step[0].FirstTime) * time.Millisecond
	if elapsed == 0 {
		return nil, r.unsure, nil
	}
	if h, err = grownHistogram(d.step, r.call.Counter); err != nil {
		return nil, r.unsure, err
	}
	// Slope is the form of rate, which divides the growth by the seconds between the first and the last sample.
	if r.call.Form == native.Slope {
		h.Mul(1 / elapsed.Seconds())
	}
	h.CounterResetHint = histogram.GaugeType
	return h.Compact(0), r.unsure, nil
}
