package api

import (
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/internal/digitzip"
)

// plainValue formats a value as the API's documentation says, without a fast path.
func plainValue(v float64) string {
	format := byte('f')
	if abs := math.Abs(v); abs != 0 && (abs < 1e-6 || abs >= 1e21) {
		format = 'e'
	}
	return `"` + strconv.FormatFloat(v, format, -1, 64) + `"`
}

func TestValues(t *testing.T) {
	for v, want := range map[float64]string{
		0: "0", 1: "1", -1: "-1", 1.5: "1.5", 0.001: "0.001", 0.0001: "0.0001", 1e-6: "0.000001", 9.9e-7: "9.9e-07", -0.25: "-0.25",
		1e15: "1000000000000000", 1e20: "100000000000000000000", 1e21: "1e+21", 123456.789: "123456.789", 0.30000000000000004: "0.30000000000000004",
		math.MaxFloat64: "1.7976931348623157e+308", 5e-324: "5e-324", 1 << 53: "9007199254740992", 1<<53 - 1: "9007199254740991",
		math.Inf(1): "+Inf", math.Inf(-1): "-Inf", 999999999999.999: "999999999999.999", 0.999999: "0.999999", 1.2345678e-67: "1.2345678e-67",
		2251799813685249.5: "2251799813685249.5", 0.7999999999999999: "0.7999999999999999", 1.15: "1.15", 0.29: "0.29", 1e-5: "0.00001", 100.25: "100.25",
	} {
		if got := string(appendValue(nil, v)); got != `"`+want+`"` {
			t.Errorf("%g is %s, want %s", v, got, want)
		}
	}
	if got := string(appendValue(nil, math.NaN())); got != `"NaN"` {
		t.Error(got)
	}
	if got := string(appendValue(nil, math.Copysign(0, -1))); got != `"-0"` {
		t.Error(got)
	}
}

// TestTimesFollowEachOther has each time follow from the one before.
func TestTimesFollowEachOther(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, start := range []int64{-5000, 0, 999, 8000, 99_999_000, 1_795_454_040_000, 1_795_454_040_123, 1_799_999_990_000, 9_999_999_990_000, math.MaxInt64 - 1e9} {
		for _, step := range []int64{1, 500, 1000, 15_000, 60_000, 86_400_000, 123_456_789_000} {
			var c clock
			ms := start
			for range 300 {
				want := fmt.Sprintf("[%s,", appendTime(nil, ms))
				if got := string(c.append(nil, ms)); got != want {
					t.Fatalf("%d after steps of %d: %s, want %s", ms, step, got, want)
				}
				if ms += step * int64(random.IntN(3)); random.IntN(50) == 0 || ms > math.MaxInt64-1e9 {
					ms = start
				}
			}
		}
	}
}

// Flat parts of lines are copied from the point before, but never another value:
// not over the end of a block or of a series, and not a zero of the other sign.
func TestRepeatedValues(t *testing.T) {
	zero := math.Copysign(0, -1)
	values := []float64{1.25, 1.25, 0, 0, zero, zero, 0, math.NaN(), math.NaN(), 1e300, 1e300, 0}
	var m promql.Matrix
	want := []byte("[")
	for i := range 3 {
		s := promql.Series{Metric: labels.FromStrings("i", strconv.Itoa(i))}
		if i > 0 {
			want = append(want, ',')
		}
		want = append(want, `{"metric":{"i":"`+strconv.Itoa(i)+`"},"values":[`...)
		for at := range 20_000 {
			v := values[at/(i+1)%len(values)]
			s.Floats = append(s.Floats, promql.FPoint{T: int64(at) * 1000, F: v})
			if at > 0 {
				want = append(want, ',')
			}
			want = append(want, "["+strconv.Itoa(at)+","+plainValue(v)+"]"...)
		}
		m, want = append(m, s), append(want, "]}"...)
	}
	got, blocks := matrixText(m, nil)
	if blocks < 5 || string(got) != string(want)+"]" {
		t.Errorf("%d blocks, %d bytes that differ", blocks, len(got))
	}
}

// TestTwoWritersGiveTheSameText writes series of all lengths, in blocks by turns,
// and as one goroutine does it.
func TestTwoWritersGiveTheSameText(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for round := range 8 {
		var m promql.Matrix
		shared := false
		for i := range 60 + random.IntN(40) {
			s := promql.Series{Metric: labels.FromStrings("i", strconv.Itoa(i))}
			n := random.IntN(400)
			if random.IntN(40) == 0 {
				n = random.IntN(30_000)
			}
			for at := range n {
				s.Floats = append(s.Floats, promql.FPoint{T: int64(at) * 1000, F: random.Float64()})
			}
			if random.IntN(10) == 0 {
				s.Histograms = []promql.HPoint{{T: 5, H: &histogram.FloatHistogram{Count: 1, Sum: 2}}}
			}
			m = append(m, s)
		}
		want, _ := (&matrixPart{matrix: m}).upTo([]byte{'['}, len(m), math.MaxInt)
		part := &matrixPart{matrix: m}
		var got []byte
		for done := false; !done; {
			got, done = part.next(got)
			shared = shared || part.second != nil
		}
		if string(got) != string(want)+"]" {
			t.Errorf("round %d: %d bytes, want %d", round, len(got), len(want)+1)
		}
		if again, _ := matrixText(m, nil); string(again) != string(got) {
			t.Errorf("round %d: %d bytes with the memory of other matrices, want %d", round, len(again), len(got))
		}
		if round == 0 && !shared {
			t.Error("one goroutine wrote it all")
		}
	}
}

// matrixText writes m as an answer does, block by block.
func matrixText(m promql.Matrix, to io.Writer) (whole []byte, blocks int) {
	part := valuePart(m)
	block := make([]byte, 0, 2*blockBytes)
	for done := false; !done; blocks++ {
		if block, done = part.next(block[:0]); to == nil {
			whole = append(whole, block...)
		} else {
			_, _ = to.Write(block)
		}
	}
	return whole, blocks
}

// matrixOf is a thousand series of 361 points each.
func matrixOf(value func(random *rand.Rand, i int) float64) promql.Matrix {
	m := make(promql.Matrix, 1000)
	random := rand.New(rand.NewPCG(1, 1))
	for i := range m {
		m[i].Metric = labels.FromStrings("host", "host_"+strconv.Itoa(i))
		for p := range 361 {
			m[i].Floats = append(m[i].Floats, promql.FPoint{T: 1795454040000 + int64(p)*60000, F: value(random, p)})
		}
	}
	return m
}

var matrices = []struct {
	name  string
	value func(random *rand.Rand, i int) float64
}{
	{"decimals", func(r *rand.Rand, _ int) float64 { return float64(r.IntN(1e6)) / 1000 }},
	{"percents", func(r *rand.Rand, _ int) float64 { return float64(r.IntN(100)) }},
	{"integers", func(r *rand.Rand, _ int) float64 { return float64(r.IntN(1e6)) }},
	{"rates", func(r *rand.Rand, _ int) float64 { return float64(r.IntN(1e6)) / 300 }},
	{"fractions", func(r *rand.Rand, _ int) float64 { return r.Float64() }},
	{"flat", func(_ *rand.Rand, i int) float64 { return float64(i/50) / 10 }},
}

func BenchmarkMatrixJSON(b *testing.B) {
	for _, c := range matrices {
		b.Run(c.name, func(b *testing.B) {
			m := matrixOf(c.value)
			text, _ := matrixText(m, nil)
			b.SetBytes(int64(len(text)))
			for b.Loop() {
				matrixText(m, io.Discard)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/361_000, "ns/point")
		})
	}
}

// BenchmarkOneSeriesJSON is the panel of one series, whose text is a good part of the
// work.
func BenchmarkOneSeriesJSON(b *testing.B) {
	for _, c := range matrices {
		b.Run(c.name, func(b *testing.B) {
			m := matrixOf(c.value)[:1]
			for i := range m[0].Floats {
				m[0].Floats[i].T = 1795454040000 + int64(i)*10000
			}
			block := make([]byte, 0, 2*blockBytes)
			for b.Loop() {
				valuePart(m).next(block)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/361, "ns/point")
		})
	}
}

func BenchmarkMatrixGzip(b *testing.B) {
	for _, c := range matrices {
		b.Run(c.name, func(b *testing.B) {
			m := matrixOf(c.value)
			text, _ := matrixText(m, nil)
			b.SetBytes(int64(len(text)))
			var packed []byte
			for b.Loop() {
				var zip digitzip.Stream
				packed, zip = digitzip.Begin(packed[:0])
				packed = zip.End(zip.Append(packed, text))
			}
			b.ReportMetric(float64(len(packed))/float64(len(text)), "ratio")
		})
	}
}
