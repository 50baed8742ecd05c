package window

import (
	"time"

	"github.com/prometheus/prometheus/model/histogram"

	aggregates "github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/internal/metricsql/native"
)

// DialectHistograms evaluates MetricsQL's rate, increase and delta on the downsampled windows of a native histogram.
type DialectHistograms struct {
	times dialectRows
	rows  aggregates.Histograms
	step  aggregates.Histograms // the rows of the step at hand
}

// NewDialectHistograms takes rows that all have histograms, and their Times.
func NewDialectHistograms(call *native.Window, rows aggregates.Histograms, times *aggregates.Windows) *DialectHistograms {
	return &DialectHistograms{times: dialectRows{call: call, Windows: times}, rows: rows}
}

// At returns the result of step i, or nil if the step has fewer than two samples. isEstimate says that the rows do not
// tell what the samples give. An error says that some histograms have exponential buckets and others custom ones.
func (d *DialectHistograms) At(b *Bounds, i int) (h *histogram.FloatHistogram, isEstimate bool, err error) {
	r := &d.times
	s, _ := r.locate(b, i)
	if s.From == s.To {
		return nil, r.unsure, nil
	}
	d.step = d.step[:0]
	if s.Earlier && (r.call.SpansPauses() || r.joins(&s)) { // The sample before the window becomes a row of its own.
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
	if r.call.Form == native.Slope {
		h.Mul(1 / elapsed.Seconds())
	}
	h.CounterResetHint = histogram.GaugeType
	return h.Compact(0), r.unsure, nil
}
