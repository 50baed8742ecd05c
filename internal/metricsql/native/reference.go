package native

import (
	"maps"
	"math"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"
)

// ofPrometheus are the functions of Prometheus's engine, as they were before init.
var ofPrometheus = maps.Clone(promql.FunctionCalls)

// All engines of a process share one table of functions. Only a parser makes its entries reachable.
func init() {
	promql.FunctionCalls[DropNaN] = dropNaN
	for _, f := range functions {
		promql.FunctionCalls[prefix+f.Name] = f.call
		if f.Name == f.PromQL {
			promql.FunctionCalls[f.Name] = f.call // See Disguise.
		}
	}
}

// Disguise gives a call of the window function PromQL's name, just before Prometheus's engine evaluates it.
// That engine decides by the name which functions get start timestamps.
func Disguise(call *parser.Call) {
	if w := WindowOf(call); w != nil && w.Name == w.PromQL {
		renamed := *call.Func
		renamed.Name = w.Name
		call.Func = &renamed
	}
}

type (
	helper = promql.EvalNodeHelper
	notes  = annotations.Annotations
)

func dropNaN(vectors []promql.Vector, _ promql.Matrix, _ parser.Expressions, h *helper) (promql.Vector, notes) {
	for _, s := range vectors[0] {
		if s.H != nil || !math.IsNaN(s.F) {
			// Only Prometheus's functions know whether the metric name goes at once.
			h.Out, _ = ofPrometheus["abs"]([]promql.Vector{{{Metric: s.Metric}}}, nil, nil, h)
			kept := &h.Out[len(h.Out)-1]
			kept.F, kept.H = s.F, s.H
		}
	}
	return h.Out, nil
}

// call is a promql.FunctionCall.
func (f *Function) call(vectors []promql.Vector, m promql.Matrix, args parser.Expressions, h *helper) (promql.Vector, notes) {
	if len(args) == 1 {
		return ofPrometheus[f.Name](vectors, m, args, h)
	}
	w, _ := f.window(args) // The parser has checked them.
	return w.Call(vectors, m, args, h)
}

// step is one series at one step, in the types of Prometheus's engine.
type step struct {
	*Window
	series   promql.Series
	starts   promql.StartTimestamps // empty unless the query uses them
	argument *parser.MatrixSelector
	closes   int64
}

// stepMemory is the slices that one step leaves to the next.
type stepMemory struct {
	floats                 Floats
	starts, histogramTimes []int64
}

var freeMemory = sync.Pool{New: func() any { return new(stepMemory) }}

// Call is the window function as a promql.FunctionCall. m has the whole range of one series.
func (w *Window) Call(_ []promql.Vector, m promql.Matrix, args parser.Expressions, h *helper) (promql.Vector, notes) {
	s := step{Window: w, series: m[0], argument: args[0].(*parser.MatrixSelector)}
	vs := s.argument.VectorSelector.(*parser.VectorSelector)
	s.closes = h.Ts - vs.Offset.Milliseconds() - w.Ahead
	if vs.Timestamp != nil {
		s.closes = *vs.Timestamp - vs.OriginalOffset.Milliseconds() - w.Ahead
	}
	if h.StartTimestamps != nil {
		s.starts = *h.StartTimestamps
	}
	s.dropFarSamples()
	memory := freeMemory.Get().(*stepMemory)
	defer freeMemory.Put(memory)
	f, starts := s.floats(memory)
	span := s.locate(f.Times)
	if len(s.series.Histograms) > 0 && w.PromQL != "" {
		times := memory.histogramTimes[:0]
		for _, p := range s.series.Histograms {
			times = append(times, p.T)
		}
		memory.histogramTimes = times
		switch own := s.locate(times); {
		case own.From == own.To:
		case span.From < span.To: // Prometheus warns of the mixture.
			return s.ask(s.closes-w.Width+1, s.closes, w.Width)
		default:
			s.series.Floats = nil
			return s.delegate(times, s.starts.Histograms, own)
		}
	}
	if s.restarts(starts, span) {
		s.series.Histograms = nil
		return s.delegate(f.Times, starts, span)
	}
	v := w.value(f, span)
	if math.Float64bits(v) == math.Float64bits(none) {
		return h.Out, nil
	}
	return append(h.Out, promql.Sample{F: v}), nil
}

// floats returns the float samples and their start timestamps. Both lie in memory.
func (s *step) floats(memory *stepMemory) (f *Floats, starts []int64) {
	f, starts = &memory.floats, memory.starts[:0]
	*f = Floats{f.Times[:0], f.Values[:0], f.Falls[:0]}
	for k, p := range s.series.Floats {
		if math.IsNaN(p.F) {
			continue
		}
		if n := len(f.Values); n > 0 && p.F < f.Values[n-1] && s.NeedsFalls() {
			f.Falls = append(f.Falls, int32(n))
		}
		f.Times, f.Values = append(f.Times, p.T), append(f.Values, p.F)
		if k < len(s.starts.Floats) {
			starts = append(starts, s.starts.Floats[k])
		}
	}
	if s.Form == Count {
		f.Values = s.AppendMoves(f.Values[:0], f.Values)
	}
	memory.starts = starts
	return f, starts
}

// dropFarSamples keeps the window and its neighbours, so that long margins add nothing to the cost of a step.
func (s *step) dropFarSamples() {
	floats, histograms := s.series.Floats, s.series.Histograms
	from, to := s.needed(len(floats), s.closes, func(k int) (int64, bool) { return floats[k].T, !math.IsNaN(floats[k].F) })
	s.series.Floats, s.starts.Floats = floats[from:to], startsOf(s.starts.Floats, from, to)
	from, to = s.needed(len(histograms), s.closes, func(k int) (int64, bool) { return histograms[k].T, true })
	s.series.Histograms, s.starts.Histograms = histograms[from:to], startsOf(s.starts.Histograms, from, to)
}

// startsOf returns the start timestamps of the points [from, to), or nil if the query uses none.
func startsOf(starts []int64, from, to int) []int64 {
	if len(starts) < to {
		return nil
	}
	return starts[from:to]
}

func (s *step) locate(times []int64) Span {
	from, _ := slices.BinarySearch(times, s.closes-s.Width+1)
	to, _ := slices.BinarySearch(times, s.closes+1)
	return s.Locate(times, s.closes, from, to)
}

// restarts reports whether start timestamps tell where a counter began, which is better than a guess from its values.
func (s *step) restarts(starts []int64, span Span) bool {
	if span.From == span.To || len(starts) < span.To {
		return false
	}
	starts = starts[s.First(span):span.To]
	return !span.Joined && starts[0] != 0 || slices.Min(starts) != slices.Max(starts)
}

// delegate has Prometheus's function evaluate a span that is not empty.
// Its window reaches from sample to sample, so that it has nothing to extrapolate.
func (s *step) delegate(times, starts []int64, span Span) (promql.Vector, notes) {
	first, last := s.First(span), times[span.To-1]
	opens := times[first]
	if s.restarts(starts, span) {
		// Senders of deltas are silent while nothing happens, so their rate is that of the whole window.
		if s.Form == Slope {
			if out, found := s.ask(span.Opens+1, span.Closes, span.Closes-span.Opens); len(out) > 0 {
				return out, found
			}
		}
		if isNew := !span.Earlier && starts[first] != 0 && starts[first] > span.Opens-s.Before; isNew {
			opens = min(opens, starts[first]-1)
		}
	}
	return s.ask(times[first], last, last-opens)
}

// ask calls Prometheus's function with the samples in [mint, maxt], for a window that ends at maxt.
func (s *step) ask(mint, maxt, width int64) (promql.Vector, notes) {
	part, starts := promql.Series{Metric: s.series.Metric}, &promql.StartTimestamps{}
	part.Floats, starts.Floats = between(s.series.Floats, s.starts.Floats, mint, maxt, func(p promql.FPoint) int64 { return p.T })
	part.Histograms, starts.Histograms = between(s.series.Histograms, s.starts.Histograms, mint, maxt,
		func(p promql.HPoint) int64 { return p.T })
	window := &parser.MatrixSelector{
		VectorSelector: &parser.VectorSelector{PosRange: s.argument.VectorSelector.PositionRange()},
		Range:          time.Duration(width) * time.Millisecond, EndPos: s.argument.EndPos,
	}
	return ofPrometheus[s.PromQL](nil, promql.Matrix{part}, parser.Expressions{window}, &helper{Ts: maxt, StartTimestamps: starts})
}

// between returns the points in [mint, maxt], with their start timestamps if there are any.
func between[P any](points []P, starts []int64, mint, maxt int64, timeOf func(P) int64) ([]P, []int64) {
	from := sort.Search(len(points), func(k int) bool { return timeOf(points[k]) >= mint })
	to := sort.Search(len(points), func(k int) bool { return timeOf(points[k]) > maxt })
	return points[from:to], startsOf(starts, from, to)
}
