package chunks

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestJoinTailEqualsSortAndJoin(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	values := []float64{0, math.Copysign(0, -1), 1, 2, math.Inf(1), math.NaN(), math.Float64frombits(0x7ff0000000000002)}
	var g Gatherer
	for round := range 3000 {
		var c Columns
		var all []Sample
		for range 1 + r.IntN(4) {
			before, at := len(c.Times), r.Int64N(20)
			for range r.IntN(10) {
				at += 1 + r.Int64N(3)
				v := values[r.IntN(len(values))]
				c.Times, c.Values = append(c.Times, at), append(c.Values, v)
				all = append(all, Sample{Time: at, Bits: math.Float64bits(v)})
			}
			g.JoinTail(&c, before)
		}
		want, conflicts := SortAndJoin(all)
		if !slices.EqualFunc(c.Times, want, func(at int64, s Sample) bool { return at == s.Time }) || c.Conflicts != conflicts ||
			!slices.EqualFunc(c.Values, want, func(v float64, s Sample) bool { return math.Float64bits(v) == s.Bits }) {
			t.Fatalf("round %d: %v %v, want %v", round, c.Times, c.Values, want)
		}
	}
}
