package exec

import (
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/annotations"

	aggregates "github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/query/exec/window"
)

// fillHistograms puts native histograms in the place of floats that are older. b says
// at which windows of histograms the steps look, floats at which others.
func (s *atWindows) fillHistograms(b, floats *window.Bounds, rows *aggregates.Windows, row *Row) {
	for step, to := range b.To {
		if b.From[step] == to {
			continue
		}
		r := &rows.Histograms[to-1]
		if at := floats.To[step] - 1; at >= floats.From[step] && max(rows.LastTime[at], rows.Stale[at]) > max(r.LastTime, r.Stale) {
			continue
		}
		row.Floats[step] = Absent
		if r.Stale != 0 || r.Count == 0 || r.LastTime <= b.AsOf(step)-s.query.Lookback {
			continue
		}
		if s.take == takesTime {
			row.Set(row.First+step, float64(r.LastTime)/1000, nil)
		} else {
			row.Set(row.First+step, 0, r.Last)
		}
		s.query.count(s.first+row.First+step, histogramPoints(r.Last.Size()))
	}
}

// fillHistograms adds what windows of native histograms say to the row of series i,
// which has what those of floats do.
func (s *overWindows) fillHistograms(w *Worker, i int, all aggregates.Histograms, floats *aggregates.Windows, row *Row) {
	rows := withSamples(all)
	b := s.locate(s.ofHistograms.of(w), rows.Times().End, s.of.Span, row)
	s.function.countWindows(w, b)
	of := *s.bounds.of(w)
	for step, to := range b.To {
		if b.From[step] == to {
			continue
		}
		o := overHistograms{overWindows: s, metric: s.function.series[i].Labels, step: step, rows: rows[b.From[step]:to], bounds: b, v: row.Floats[step]}
		if from, to := of.From[step], of.To[step]; from < to {
			o.hasFloats, o.firstFloat, o.lastFloat = true, floats.FirstTime[from], floats.LastTime[to-1]
		}
		v, h := o.value()
		row.Set(row.First+step, v, h)
	}
}

// withSamples leaves out the windows that have only stale markers.
func withSamples(all aggregates.Histograms) aggregates.Histograms {
	return slices.DeleteFunc(slices.Clone(all), func(r aggregates.HistogramWindow) bool { return r.Count == 0 })
}

// fillDialectHistograms sets the row of series i, which has no floats, to the result of MetricsQL's rate, increase or delta.
func (s *overWindows) fillDialectHistograms(w *Worker, i int, all aggregates.Histograms, row *Row) error {
	rows := withSamples(all)
	times := rows.Times()
	b := s.locate(s.ofHistograms.of(w), times.End, s.of.Span, row)
	s.function.countWindows(w, b)
	function := window.NewDialectHistograms(s.function.dialect, rows, times)
	o := overHistograms{overWindows: s, metric: s.function.series[i].Labels}
	estimated := estimates{rows: times, bounds: b}
	for step, to := range b.To {
		h, isEstimate, err := function.At(b, step)
		row.Set(row.First+step, Absent, h)
		if isEstimate {
			estimated.steps = append(estimated.steps, step)
		}
		if err != nil {
			o.note(annotations.NewMixedExponentialCustomHistogramsWarning(o.name(), s.function.argument))
		} else if h != nil {
			o.rows = rows[b.From[step]:to]
			o.noteKind(s.function.call.Func.Name)
		}
	}
	s.scale(row)
	return s.replaceEstimates(w, i, &estimated, row)
}

// overHistograms is a step of a function that looks at windows of native histograms, and
// maybe at others.
type overHistograms struct {
	*overWindows
	metric labels.Labels
	step   int
	rows   aggregates.Histograms // each has histograms
	bounds *window.Bounds        // of these

	hasFloats             bool
	firstFloat, lastFloat int64
	v                     float64 // of the floats, Absent without them
}

// value returns the value of the step, as Prometheus's functions do.
func (o *overHistograms) value() (v float64, h *histogram.FloatHistogram) {
	first, last := &o.rows[0], &o.rows[len(o.rows)-1]
	switch o.function.call.Func.Name {
	case "present_over_time", "absent_over_time":
		return 1, nil
	case "count_over_time":
		if v = o.v; !o.hasFloats {
			v = 0
		}
		for i := range o.rows {
			v += o.rows[i].Count
		}
		return v, nil
	case "first_over_time":
		if !o.hasFloats || o.firstFloat > first.FirstTime {
			return 0, first.First.Copy()
		}
	case "last_over_time":
		if !o.hasFloats || o.lastFloat < last.LastTime {
			return 0, last.Last.Copy()
		}
	case "ts_of_first_over_time":
		if !o.hasFloats || o.firstFloat > first.FirstTime {
			return float64(first.FirstTime) / 1000, nil
		}
	case "ts_of_last_over_time":
		if !o.hasFloats || o.lastFloat < last.LastTime {
			return float64(last.LastTime) / 1000, nil
		}
	case "min_over_time", "max_over_time":
		if o.hasFloats {
			o.note(annotations.NewHistogramIgnoredInMixedRangeInfo(o.name(), o.function.argument))
		}
	default:
		return Absent, o.added()
	}
	return o.v, nil
}

func (o *overHistograms) name() string { return o.metric.Get(labels.MetricName) }

func (o *overHistograms) note(err error) { o.query.noteError(err) }

// added returns the value of a function that adds histograms, nil if it has none.
func (o *overHistograms) added() (h *histogram.FloatHistogram) {
	if o.hasFloats {
		o.note(annotations.NewMixedFloatsHistogramsWarning(o.name(), o.function.argument))
		return nil
	}
	var err error
	switch name := o.function.call.Func.Name; name {
	case "sum_over_time":
		h, err = window.HistogramSum(o.rows)
	case "avg_over_time":
		n := 0.0
		for i := range o.rows {
			n += o.rows[i].Count
		}
		if h, err = window.HistogramSum(o.rows); err == nil {
			h.Div(n)
		}
	default:
		h, err = o.bounds.HistogramIncrease(o.rows, o.step, name != "delta", name == "rate" || name == "irate")
		if h != nil {
			o.noteKind(name)
		}
	}
	if err != nil {
		o.note(annotations.NewMixedExponentialCustomHistogramsWarning(o.name(), o.function.argument))
		return nil
	}
	return h
}

// noteKind notes that a function of counters was asked of gauges, or the other way round.
func (o *overHistograms) noteKind(function string) {
	gauge := func(h *histogram.FloatHistogram) bool { return h.CounterResetHint == histogram.GaugeType }
	first, last := gauge(o.rows[0].First), gauge(o.rows[len(o.rows)-1].Last)
	switch {
	case function == "delta" && !(first && last):
		o.note(annotations.NewNativeHistogramNotGaugeWarning(o.name(), o.function.argument))
	case function != "delta" && (first || last):
		o.note(annotations.NewNativeHistogramNotCounterWarning(o.name(), o.function.argument))
	}
}
