package chunks

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/util/kahansum"

	"github.com/varve-db/varve/chunks/column"
)

// TestExactSumsIgnoreTheOrder joins sums of values that cancel, on both sides of the bounds of Exact.
func TestExactSumsIgnoreTheOrder(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	exact, different := 0, 0
	for round := range 4000 {
		var values []float64
		digits, spread := 1+r.IntN(53), 1+r.IntN(80)
		for range 2 + r.IntN(40) {
			v := math.Ldexp(float64(r.Int64N(1<<digits)), r.IntN(spread)-round%3*40)
			values = append(values, v, -v)
		}
		r.Shuffle(len(values), func(i, j int) { values[i], values[j] = values[j], values[i] })
		var sum, compensation float64
		for _, v := range values {
			sum, compensation = kahansum.Inc(v, sum, compensation)
		}
		var all, part Summary
		all.Reset([]SummaryKind{SummarySum, SummaryMean}[round%2])
		for some := range slices.Chunk(values, 1+r.IntN(20)) {
			part.Reset(all.Kind)
			part.Add(make([]int64, len(some)), some, column.FactsOf(some))
			all.Join(&part)
		}
		same := all.Value+all.Compensation == sum+compensation && (all.Kind == SummarySum || all.Value == sum)
		switch {
		case all.Exact() && !same:
			t.Fatalf("round %d: %v + %v, want %v + %v", round, all.Value, all.Compensation, sum, compensation)
		case all.Exact():
			exact++
		case !same:
			different++
		}
	}
	if exact < 100 || different < 100 {
		t.Errorf("%d sums are exact, and %d depend on the order", exact, different)
	}
}
