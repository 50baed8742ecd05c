package column

import (
	"bytes"
	"math"
	"math/rand/v2"
	"testing"
)

// TestWholeColumnsHaveThePlainBytes compares the shortcuts for constants and integers with the path of all other values.
func TestWholeColumnsHaveThePlainBytes(t *testing.T) {
	odd := []float64{0.5, math.Copysign(0, -1), math.NaN(), math.Float64frombits(staleBits), math.Inf(1), 1 << 63, -1 << 63, wholeMax + 1}
	quick, plain := NewEncoder(Balanced), NewEncoder(Balanced)
	whole := 0
	for seed := range uint64(1500) {
		r := rand.New(rand.NewPCG(seed, 1))
		v := make([]float64, 1+r.IntN(SamplesMax))
		x, spread := float64(int64(r.Uint64())>>r.IntN(64)), int64(1)<<r.IntN(12)
		fall := r.Int64N(spread)
		for i := range v {
			x += float64(r.Int64N(spread) - fall)
			if v[i] = x; seed%8 == 0 || r.IntN(2000) == 0 {
				v[i] = odd[int(seed/8)%len(odd)]
			}
		}
		if s, ok := quick.examineWhole(v); ok {
			whole++
			if want := examine(v); s != want {
				t.Fatalf("seed %d: %+v, want %+v", seed, s, want)
			}
		}
		p := plain.planSurveyed(v, examine(v), false)
		if got, want := quick.AppendValues(nil, v), plain.appendPlanned(nil, v, &p); !bytes.Equal(got, want) {
			t.Fatalf("seed %d: %x, want %x", seed, got, want)
		}
	}
	if whole < 500 {
		t.Errorf("only %d columns took the shortcut", whole)
	}
}

func TestDivisorsAndLengthsOfOffsets(t *testing.T) {
	for seed := range uint64(5000) {
		r := rand.New(rand.NewPCG(seed, 2))
		residuals := make([]int64, 1+r.IntN(20))
		unit, base := (1+r.Int64N(3))<<r.IntN(62), r.Int64N(3)
		var offset, signed uint64
		for i := range residuals {
			residuals[i] = base + (r.Int64N(9)-4)*unit
			offset, signed = gcd(offset, difference(residuals[i], residuals[0])), gcd(signed, difference(residuals[i], 0))
		}
		offset, signed = max(offset, 1), max(signed, 1)
		if a, b := divisors(residuals); a != offset || b != signed {
			t.Fatalf("%d: divisors %d and %d, want %d and %d", residuals, a, b, offset, signed)
		}
		var got, want lengths
		u := make([]uint64, len(residuals))
		low, _ := extremes(residuals)
		got.addOffsets(u, residuals, low, offset)
		offsets(u, residuals, low, offset)
		if want.addAll(u); got != want {
			t.Fatalf("%d: lengths %v, want %v", residuals, got, want)
		}
	}
}
