package head

import (
	"bytes"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
)

// steadyRow returns one row whose interval and value seldom change. Some samples are late or repeated.
func steadyRow(r *rand.Rand) *series.Batch {
	b := new(series.Batch)
	b.AddEncodedRow(nil)
	at, step, value, calm := -r.Int64N(3)*500, int64(10), 0.0, 1+r.IntN(20)
	for range 1 + r.IntN(4000) {
		b.AddSample(at, 0, value)
		if r.IntN(50) == 0 {
			b.AddSample(at-r.Int64N(2), 0, value+float64(r.IntN(2)))
			step = 1 + r.Int64N(1<<r.IntN(9))
		}
		if r.IntN(calm) == 0 {
			value = float64(r.Int64() >> r.IntN(64))
		}
		at += step
	}
	return b
}

func wholeSeries(t *testing.T, e *Epoch) Series {
	t.Helper()
	s := Series{Ref: 1}
	if _, err := e.Cut(&s, new(Cursor), always.Min, always.Max, new([]byte)); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestLongRowEqualsSingleSamples(t *testing.T) {
	for seed := range uint64(60) {
		row := steadyRow(rand.New(rand.NewPCG(seed, 1)))
		var singles series.Batch
		for i, at := range row.Timestamps {
			singles.AddEncodedRow(nil)
			singles.AddSample(at, 0, row.Values[i])
		}
		quick, plain := NewEpoch(1), NewEpoch(1)
		sameFirst := quick.Append(row, []index.Ref{1}) == plain.Append(&singles, slices.Repeat([]index.Ref{1}, len(singles.Rows)))
		sameFigures := sameFirst && quick.maxTime.Load() == plain.maxTime.Load() && quick.Samples() == plain.Samples()
		if !sameFigures || !reflect.DeepEqual(wholeSeries(t, quick), wholeSeries(t, plain)) {
			t.Fatalf("seed %d: the epochs differ", seed)
		}
		quick.Release()
		plain.Release()
	}
}

func TestCutEqualsEncodingAgain(t *testing.T) {
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 2))
		e, row := NewEpoch(1), steadyRow(r)
		e.Append(row, []index.Ref{1})
		var times []int64
		var values []float64
		for i, at := range row.Timestamps {
			if i == 0 || at > times[len(times)-1] {
				times, values = append(times, at), append(values, row.Values[i])
			}
		}
		var cursor, hops Cursor
		for to := times[0] - 2; to < times[len(times)-1]; {
			from := min(to+r.Int64N(2)*r.Int64N(1<<r.IntN(15)), times[len(times)-1])
			to = from + 1 + r.Int64N(1<<r.IntN(17))
			i, _ := slices.BinarySearch(times, from)
			j, _ := slices.BinarySearch(times, to)
			if first, err := e.FirstFrom(1, &hops, from); err != nil || first != times[i] {
				t.Fatalf("seed %d: the first time from %d is %d, %v, want %d", seed, from, first, err, times[i])
			}
			if r.IntN(4) == 0 {
				cursor = Cursor{}
			}
			s := Series{Ref: 1}
			if later, err := e.Cut(&s, &cursor, from, to, new([]byte)); err != nil || later != (j < len(times)) {
				t.Fatalf("seed %d, [%d, %d): later is %t, %v", seed, from, to, later, err)
			}
			if !holdsExactly(s.Open, times[i:j], values[i:j]) {
				t.Fatalf("seed %d, [%d, %d): %+v, want %d", seed, from, to, s.Open, times[i:j])
			}
		}
		e.Release()
	}
}

func holdsExactly(c chunks.Chunk, times []int64, values []float64) bool {
	var state chunks.FloatState
	var want []byte
	for i, at := range times {
		want = chunks.AppendFloat(want, &state, i == 0, at, math.Float64bits(values[i]))
	}
	gotTimes, gotValues, err := chunks.DecodeFloats(nil, nil, c.Data, c.Count)
	decodes := err == nil && slices.Equal(gotTimes, times) && slices.Equal(gotValues, values)
	bounded := len(times) == 0 || c.MinTime == times[0] && c.MaxTime == state.Time
	return decodes && bounded && bytes.Equal(c.Data, want)
}
