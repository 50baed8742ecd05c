package merge

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/plan"
)

// lone is a selection of one series, and its reader.
type lone[T any] struct{ data T }

func (lone[T]) Len() int                               { return 1 }
func (lone[T]) Labels(int) labels.Labels               { return labels.FromStrings("a", "b") }
func (l lone[T]) Read(context.Context, int) (T, error) { return l.data, nil }
func (lone[T]) Close()                                 {}

type loneSamples struct{ lone[*chunks.Columns] }

func (l loneSamples) Reader() exec.Reader { return l }

type loneWindows struct{ lone[*window.Windows] }

func (l loneWindows) Reader() exec.WindowReader { return l }

func samplesOf(list ...chunks.Sample) loneSamples {
	c := new(chunks.Columns)
	for _, s := range list {
		if s.Histogram != nil {
			c.Histograms = append(c.Histograms, s)
			continue
		}
		c.Times = append(c.Times, s.Time)
		c.Values = append(c.Values, math.Float64frombits(s.Bits))
		c.Starts = append(c.Starts, s.Start)
	}
	if !slices.ContainsFunc(c.Starts, func(t int64) bool { return t != 0 }) {
		c.Starts = nil
	}
	return loneSamples{lone[*chunks.Columns]{c}}
}

func counted(t int64, count uint64, hint histogram.CounterResetHint) chunks.Sample {
	h := &histogram.Histogram{Count: count, ZeroCount: count, CounterResetHint: hint}
	return chunks.Sample{Time: t, Histogram: chunks.AppendHistogram(nil, h)}
}

func joined(t *testing.T, versions ...[]chunks.Sample) (all []chunks.Sample) {
	var parts []Part[exec.Selection]
	for _, list := range versions {
		parts = append(parts, Part[exec.Selection]{Selection: samplesOf(list...)})
	}
	c, err := Samples(parts).Reader().Read(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	walk := cursor{of: c}
	for s, ok := walk.peek(); ok; s, ok = walk.peek() {
		all = append(all, s)
		walk.pass(s)
	}
	return all
}

func TestSamplesFollowTheRuleForDuplicates(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	values := []float64{1, 2, 0, math.Copysign(0, -1), math.NaN(), math.Float64frombits(value.StaleNaN)}
	for round := range 2000 {
		versions := make([][]chunks.Sample, 2+round%2)
		for k := range versions {
			for at := random.Int64N(12); at < 12 && random.IntN(4) > 0; at += 1 + random.Int64N(2) {
				s := chunks.FloatSample(at, values[random.IntN(len(values))])
				if round%3 == 0 && random.IntN(3) == 0 {
					s = counted(at, random.Uint64N(3), histogram.UnknownCounterReset)
				}
				if round%5 == 0 {
					s.Start = -random.Int64N(3)
				}
				versions[k] = append(versions[k], s)
			}
		}
		want, _ := chunks.SortAndJoin(slices.Concat(versions...))
		if got := joined(t, versions...); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("%v\n got %v\nwant %v", versions, got, want)
		}
	}
}

func TestAHintHoldsOnlyAfterItsOwnSample(t *testing.T) {
	const rises, unknown = histogram.NotCounterReset, histogram.UnknownCounterReset
	got := joined(t, []chunks.Sample{counted(1, 1, unknown), counted(2, 2, rises), counted(4, 3, rises)}, []chunks.Sample{counted(3, 9, unknown)})
	want := []chunks.Sample{counted(1, 1, unknown), counted(2, 2, rises), counted(3, 9, unknown), counted(4, 3, unknown)}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestWindowsOfOneSeriesInTwoParts(t *testing.T) {
	const width = 10
	ones := func(times []int64) (list []chunks.Sample) {
		for _, at := range times {
			list = append(list, chunks.FloatSample(at, 1))
		}
		return list
	}
	for _, c := range []struct {
		name   string
		a, b   []int64
		raw    bool
		counts []float64
		warns  bool
	}{
		{"samples decide", []int64{1, 11, 12, 15}, []int64{12, 13, 21}, true, []float64{1, 4, 1}, false},
		{"expired and apart", []int64{1, 11, 12}, []int64{13, 21}, false, []float64{1, 3, 1}, false},
		{"expired and overlapping", []int64{1, 11, 12, 15}, []int64{12, 13, 21}, false, []float64{1, 3, 1}, true},
	} {
		var windows []Part[exec.WindowSelection]
		var samples []Part[exec.Selection]
		for _, times := range [][]int64{c.a, c.b} {
			s, w := samplesOf(ones(times)...), new(window.Windows)
			w.Append(s.data.Times, s.data.Values, width)
			windows = append(windows, Part[exec.WindowSelection]{Selection: loneWindows{lone[*window.Windows]{w}}})
			samples = append(samples, Part[exec.Selection]{Selection: s})
		}
		warned := false
		w, err := Windows(windows, exec.WindowRead{Width: width, Maxt: 30}, Fallback{
			Coverage: func() ([]plan.Coverage, error) { return []plan.Coverage{{Max: 99, Raw: c.raw}}, nil },
			Samples:  func(int64, int64) (exec.Selection, error) { return Samples(samples), nil },
			Warn:     func(error) { warned = true },
		}).Reader().Read(t.Context(), 0)
		if err != nil || !slices.Equal(w.Count, c.counts) || warned != c.warns {
			t.Errorf("%s: %v, warned %t, %v", c.name, w, warned, err)
		}
	}
}

func TestAMovedCopyOfWindowsCountsOnce(t *testing.T) {
	for _, c := range []struct {
		name  string
		a, b  []int64
		value float64 // of the samples of b
		count float64 // 0: the answer warns
	}{
		{"a copy", []int64{11, 15}, []int64{11, 15}, 1, 2},
		{"beside other partitions", []int64{1, 11, 15}, []int64{11, 15, 21}, 1, 4},
		{"with samples on the borders", []int64{5, 10, 15}, []int64{10, 15, 20, 25}, 1, 5},
		{"other values", []int64{11, 15}, []int64{11, 15}, 2, 0},
		{"other times", []int64{11, 15}, []int64{11, 16}, 1, 0},
		{"other times at a border", []int64{12, 15}, []int64{11, 15, 20}, 1, 0},
	} {
		var parts []Part[exec.WindowSelection]
		for n, times := range [][]int64{c.a, c.b} {
			w := new(window.Windows)
			w.Append(times, slices.Repeat([]float64{1, c.value}[n:n+1], len(times)), 10)
			for _, at := range times {
				w.AppendHistogram(at+30, &histogram.FloatHistogram{}, 10)
			}
			parts = append(parts, Part[exec.WindowSelection]{Selection: loneWindows{lone[*window.Windows]{w}}})
		}
		for _, read := range []exec.WindowRead{{Width: 10, Part: window.Sums}, {Width: 10}, {Width: 30, Part: window.Extremes}, {Width: 30}} {
			slices.Reverse(parts)
			warned := false
			w, err := Windows(parts, read, Fallback{
				Coverage: func() ([]plan.Coverage, error) { return []plan.Coverage{{Max: 99}}, nil },
				Warn:     func(error) { warned = true }, Moves: true,
			}).Reader().Read(t.Context(), 0)
			if err != nil || warned != (c.count == 0) || !warned && w.Samples() != 2*c.count {
				t.Errorf("%s, %+v: %v, warned %t, %v", c.name, read, w, warned, err)
			}
		}
	}
}

func TestCoverageIsWhatAllShare(t *testing.T) {
	day := func(n int64, raw bool, widths ...int64) plan.Coverage {
		return plan.Coverage{Min: n, Max: n, Raw: raw, Widths: widths}
	}
	got := Coverage([][]plan.Coverage{
		{day(1, true, 5, 60), day(2, true), day(3, false, 5)},
		{day(0, false, 60), day(1, true, 60), day(2, false, 5), day(3, false, 60)},
	})
	want := []plan.Coverage{day(0, false, 60), day(1, true, 60), day(2, false, 5), day(3, false, 5, 60)}
	want[3].Incomplete = true
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
