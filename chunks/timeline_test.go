package chunks

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// compareTimeline decodes a chunk both ways. The timeline has the timestamps before.
func compareTimeline(l *Timeline, before []int64, data []byte, n int) (times []int64, ok bool, err error) {
	values := make([]float64, n)
	ok = l.Decode(values, slices.Grow(data, FloatBytesMax))
	times, want, err := DecodeFloats(before, nil, data, n)
	switch {
	case !ok:
		return times, false, nil
	case err != nil:
		return nil, true, fmt.Errorf("the timeline took a damaged chunk: %w", err)
	case !slices.Equal(l.AppendTo(nil), times):
		return nil, true, fmt.Errorf("times %v, want %v", l.AppendTo(nil), times)
	case !slices.EqualFunc(values, want, func(a, b float64) bool { return bitsOf(a) == bitsOf(b) }):
		return nil, true, fmt.Errorf("values %v, want %v", values, want)
	case l.Rhythm().Every != 0 && !l.Rhythm().Holds(0, times):
		return nil, true, fmt.Errorf("%+v of %v", l.Rhythm(), times)
	}
	return times, true, nil
}

// TestTimeline joins chunks with missed scrapes and changes of the interval.
func TestTimeline(t *testing.T) {
	r := rand.New(rand.NewPCG(24, 4))
	odd := []float64{0.5, -1, 0, math.Copysign(0, -1), 1 << 53, 1<<53 + 2, 1 << 63, math.Inf(1), math.NaN()}
	for range 2000 {
		var l Timeline
		var times []int64
		at, every, v, steady := 1+r.Int64N(1<<41), int64(15_000), 0.0, true
		for range 1 + r.IntN(4) {
			var state FloatState
			var data []byte
			n := 1 + r.IntN(12)
			for k := range n {
				switch at, v = at+every, v+float64(r.IntN(300)); r.IntN(40) {
				case 0:
					at, steady = at+every, false
				case 1:
					every, steady = 1+r.Int64N(60_000), false
				case 2:
					v = odd[r.IntN(len(odd))]
				}
				data = AppendFloat(data, &state, k == 0, at, bitsOf(v))
			}
			var ok bool
			var err error
			if times, ok, err = compareTimeline(&l, times, data, n); err != nil || !ok {
				t.Fatal(ok, err)
			}
		}
		if steady && len(times) > 1 && !l.Rhythm().Exact() {
			t.Fatalf("%v have no rhythm", times)
		}
	}
}

func TestTimelineGivesUpOnJitter(t *testing.T) {
	var state FloatState
	var data []byte
	const n = 40
	for k := range int64(n) {
		data = AppendFloat(data, &state, k == 0, 15_000*(k+1)+k%2, 0)
	}
	if _, ok, err := compareTimeline(new(Timeline), nil, data, n); ok || err != nil {
		t.Error(ok, err)
	}
}

func FuzzTimeline(f *testing.F) {
	var state FloatState
	var data []byte
	for k, at := range []int64{1000, 2000, 3000, 5000, 6000} {
		data = AppendFloat(data, &state, k == 0, at, bitsOf(float64(k)))
	}
	f.Add(data, uint8(5))
	f.Add([]byte{7}, uint8(1))
	f.Fuzz(func(t *testing.T, data []byte, n uint8) {
		var l Timeline
		var times []int64
		for range 2 {
			var ok bool
			var err error
			if times, ok, err = compareTimeline(&l, times, data, int(n)); err != nil {
				t.Fatal(err)
			} else if !ok {
				return
			}
		}
	})
}

func TestAddTimesTakesOnlyEvenOnes(t *testing.T) {
	for n := 1; n < 10; n++ {
		times := make([]int64, n)
		for i := range times {
			times[i] = 5 + 1000*int64(i)
		}
		var line Timeline
		if !line.AddTimes(times) || !slices.Equal(line.AppendTo(nil), times) {
			t.Errorf("%v became %v", times, line.AppendTo(nil))
		}
		for late := 2; late < n; late++ {
			times[late]++
			if line.AddTimes(times) {
				t.Errorf("%v count as even", times)
			}
			times[late]--
		}
	}
}
