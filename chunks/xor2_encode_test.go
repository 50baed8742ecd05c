package chunks

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/prometheus/prometheus/model/value"
)

func TestStartEncoderWritesPrometheusBytes(t *testing.T) {
	var e StartEncoder
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		s, delta := Sample{Time: r.Int64N(1<<42) - 1<<41, Start: r.Int64() | 1}, int64(1000)
		var samples []Sample
		var times []int64
		var values []float64
		for range 1 + r.IntN(300) {
			if r.IntN(4) == 0 { // around the ends of each width
				delta = max(delta+(1-2*r.Int64N(2))<<r.IntN(22)+r.Int64N(3)-1, 1)
			}
			s.Time += delta
			switch r.IntN(8) {
			case 0:
				s.Bits = value.StaleNaN
			case 1:
				s.Bits = 0
			case 2, 3, 4, 5:
				s.Bits ^= r.Uint64() >> r.Uint64N(1+seed%64) << r.Uint64N(1+seed%50)
			}
			samples, times, values = append(samples, s), append(times, s.Time), append(values, floatOf(s.Bits))
		}
		want, err := Encode(nil, samples)
		if got := e.Encode(nil, times, values, s.Start); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: %v\n got %v\nwant %v", seed, err, got, want)
		}
	}
}
