package chunks

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/chunks/column"
)

// counterSamples returns histograms that Counters hold: with new buckets, resets, hints and
// jumps of all sizes, and perhaps start timestamps.
func counterSamples(r *rand.Rand, n int) []Sample {
	threshold := []float64{0, 0x1p-128, 0.001}[r.IntN(3)]
	custom := [][]float64{nil, nil, {-1, 0, 0.1, 1.0 / 3, 2.5, 1e9}}[r.IntN(3)]
	sides := [2]map[int]int64{{}, {}}
	h := histogram.Histogram{Schema: r.Int32N(4), ZeroThreshold: threshold}
	if custom != nil {
		h = histogram.Histogram{Schema: histogram.CustomBucketsSchema, CustomValues: custom}
	}
	samples, at, start := make([]Sample, n), int64(1.7e12), r.Int64N(2)*1e12
	for i := range samples {
		if r.IntN(100) == 0 {
			clear(sides[r.IntN(2)])
			start += start / 1000
		}
		for range r.IntN(5) {
			if custom != nil {
				sides[0][r.IntN(len(custom)+1)] += 1 << r.IntN(1+r.IntN(40))
			} else {
				sides[r.IntN(4)/3][r.IntN(30)-8] += 1 << r.IntN(1+r.IntN(40))
				h.ZeroCount += r.Uint64N(2)
			}
			h.Sum += []float64{1, 0.25, r.NormFloat64()}[r.IntN(3)]
		}
		h.PositiveSpans, h.PositiveBuckets = spansOf(sides[0])
		h.NegativeSpans, h.NegativeBuckets = spansOf(sides[1])
		h.Count = addDeltas(addDeltas(h.ZeroCount, h.PositiveBuckets), h.NegativeBuckets)
		h.CounterResetHint = histogram.CounterResetHint(r.IntN(200) / 199)
		at += 15000 + r.Int64N(2)*r.Int64N(1<<r.IntN(30))
		samples[i] = Sample{Time: at, Start: start, Histogram: AppendHistogram(nil, &h)}
	}
	return samples
}

func TestCountersAreWrittenAsPrometheusWritesThem(t *testing.T) {
	for seed := range uint64(60) {
		samples := counterSamples(rand.New(rand.NewPCG(seed, 0)), 1+int(seed*seed%270))
		enc := samples[0].encoding()
		want, err := encodePrometheus(nil, chunkenc.Encoding(enc), samples)
		got, ok := encodeCounters(nil, enc, samples)
		if err != nil || !ok {
			t.Fatalf("seed %d: error %v, ok %t", seed, err, ok)
		}
		if !slices.EqualFunc(got, want, func(a, b Chunk) bool { return bytes.Equal(AppendChunk(nil, 0, a), AppendChunk(nil, 0, b)) }) {
			t.Fatalf("seed %d: chunks\n%x, want\n%x", seed, got, want)
		}
	}
}

// checkCounters compares what Counters make of chunks with what Prometheus's functions make
// of the samples that an Iterator gives. It reports whether Counters hold them.
func checkCounters(t *testing.T, list []Chunk, read []Chunk, span [2]int64, totalsOnly bool) bool {
	t.Helper()
	var c Counters
	c.Begin(span[0], span[1], totalsOnly)
	for i := range read {
		if !c.AddChunk(&read[i]) {
			return false
		}
	}
	var it Iterator
	var before *histogram.FloatHistogram
	var resets []int32
	n := 0
	for it.Reset(list, span[0], span[1]); it.Next() != chunkenc.ValNone; {
		at, h := it.AtFloatHistogram(nil)
		if value.IsStaleNaN(h.Sum) {
			continue
		}
		if before != nil && h.DetectReset(before) {
			resets = append(resets, int32(n))
		}
		if n >= len(c.Times) || c.Times[n] != at || !sameAsDense(h, &c, n, totalsOnly) {
			t.Fatalf("sample %d at %d is not %s", n, at, h)
		}
		before = h
		n++
	}
	if n != len(c.Times) || !slices.Equal(resets, c.Resets) || it.Err() != nil {
		t.Fatalf("%d samples with resets %v, want %d with %v; error %v", len(c.Times), c.Resets, n, resets, it.Err())
	}
	return true
}

func sameAsDense(h *histogram.FloatHistogram, c *Counters, i int, totalsOnly bool) bool {
	d, got := &c.Samples[i], c.Class.Empty()
	got.Count, got.Sum, got.ZeroCount = d.Count, d.Sum, d.Zero
	if totalsOnly {
		return got.Count == h.Count && got.Sum == h.Sum && got.Schema == h.Schema
	}
	spansOf := func(s Side) []histogram.Span {
		return []histogram.Span{{Offset: int32(s.First), Length: uint32(len(s.Counts))}}
	}
	got.PositiveSpans, got.PositiveBuckets = spansOf(d.Sides[0]), slices.Clone(d.Sides[0].Counts)
	got.NegativeSpans, got.NegativeBuckets = spansOf(d.Sides[1]), slices.Clone(d.Sides[1].Counts)
	buckets, spans := d.Filled()
	return new(compactor).float(&got, true).Equals(h) &&
		buckets == len(h.PositiveBuckets)+len(h.NegativeBuckets) && spans == len(h.PositiveSpans)+len(h.NegativeSpans)
}

func TestCountersReadWhatIteratorsRead(t *testing.T) {
	for seed := range uint64(40) {
		r := rand.New(rand.NewPCG(seed, 1))
		samples, usual := counterSamples(r, 1+r.IntN(200)), seed%2 == 0
		for range r.IntN(3) {
			samples[r.IntN(len(samples))].Histogram = AppendHistogram(nil, &histogram.Histogram{Sum: floatOf(value.StaleNaN)})
		}
		if !usual {
			samples = randomHistograms(r, 60)
		}
		plain, runs, _ := replaced(t, column.Level(0), samples)
		records, _, _ := FromRecords(nil, samples)
		for form, read := range map[string][]Chunk{"chunks": plain, "runs": runs, "records": {records}} {
			t.Run(fmt.Sprintf("%d/%s", seed, form), func(t *testing.T) {
				middle := len(samples) / 2
				for _, span := range [][2]int64{{0, math.MaxInt64}, {samples[middle/2].Time, samples[middle+middle/2].Time}} {
					held := checkCounters(t, plain, read, span, false)
					if checkCounters(t, plain, read, span, true) && held || !usual {
						continue
					}
					t.Error("counters do not hold the samples")
				}
			})
		}
	}
}

// FuzzCounters reads any bytes in each encoding: without a panic, and with counts only within
// the extents.
func FuzzCounters(f *testing.F) {
	for seed := range uint64(6) {
		samples := counterSamples(rand.New(rand.NewPCG(seed, 2)), 30)
		plain, runs, _ := replaced(f, column.Level(0), samples)
		records, _, _ := FromRecords(nil, samples[:3])
		for _, c := range []Chunk{plain[0], runs[0], records} {
			f.Add(byte(c.Encoding), uint16(c.Count), c.MinTime, c.MaxTime, c.Data)
		}
	}
	f.Fuzz(func(t *testing.T, encoding byte, count uint16, minTime, maxTime int64, data []byte) {
		chunk := Chunk{Encoding: Encoding(encoding), Count: int(count), MinTime: minTime, MaxTime: maxTime, Data: data}
		var c Counters
		c.Begin(math.MinInt64, math.MaxInt64, len(data)%2 == 0)
		if !c.AddChunk(&chunk) {
			return
		}
		for _, d := range c.Samples {
			for k, side := range d.Sides {
				if c.Extents[k].With(side.Extent()) != c.Extents[k] {
					t.Fatalf("buckets %v lie outside of %v", side.Extent(), c.Extents[k])
				}
			}
		}
	})
}

func TestCountersBoundTheirGaps(t *testing.T) {
	sparse := &histogram.Histogram{
		Count: 2, PositiveSpans: []histogram.Span{{Length: 1}, {Offset: 120, Length: 1}}, PositiveBuckets: []int64{1, 0},
	}
	samples := make([]Sample, 10_000)
	for i := range samples {
		samples[i] = Sample{Time: int64(i), Histogram: AppendHistogram(nil, sparse)}
	}
	var c Counters
	if c.Begin(0, math.MaxInt64, false); c.AddSamples(samples) || c.Cap() > 3*gapsMax {
		t.Errorf("%d sparse samples take %d words", len(c.Samples), c.Cap())
	}
	if c.Begin(0, math.MaxInt64, false); !c.AddSamples(samples[:1000]) {
		t.Error("a short range is refused")
	}
}
