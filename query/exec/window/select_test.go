package window

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestSelectPair(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	shapes := []func(i int) float64{
		func(int) float64 { return r.NormFloat64() },
		func(int) float64 { return float64(r.IntN(3)) },
		func(int) float64 { return 7 },
		func(i int) float64 { return float64(i) },
		func(i int) float64 { return float64(-i % 17) },
	}
	for round := range 3000 {
		values := make([]float64, 1+r.IntN(400))
		for i := range values {
			values[i] = shapes[round%len(shapes)](i)
		}
		want, k := slices.Sorted(slices.Values(values)), r.IntN(len(values))
		selectPair(values, k)
		if end := min(k+2, len(values)); !slices.Equal(values[k:end], want[k:end]) {
			t.Fatalf("round %d: %v at %d, want %v", round, values[k:end], k, want[k:end])
		}
	}
}
