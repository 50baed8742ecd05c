package window

import (
	"math/rand/v2"
	"testing"
)

// TestStretchesEqualPrometheus computes rates of counters that miss scrapes and restart.
func TestStretchesEqualPrometheus(t *testing.T) {
	const interval = 15000
	r := rand.New(rand.NewPCG(3, 4))
	var b Bounds
	var scratch Scratch
	stretches := 0
	for range 100 {
		var s Samples
		v, jitter := 0.0, 1+r.Int64N(2)*20
		for k := range int64(300) {
			if v += float64(r.IntN(100)); r.IntN(150) == 0 {
				v = 0
			}
			if r.IntN(50) > 0 {
				s.Times, s.Values = append(s.Times, k*interval+r.Int64N(jitter)), append(s.Values, v)
			}
		}
		step := interval * (1 + r.Int64N(3))
		b.Set(s, r.Int64N(interval), step, interval*(1+r.Int64N(20)), int(320*interval/step))
		for i := range b.From {
			if want := s.Rhythm.UpTo(b.Ref(i)-b.Range, s.Times); int(b.From[i]) != want {
				t.Fatalf("window %d opens at %d, want %d", i, b.From[i], want)
			}
		}
		for _, name := range []string{"delta", "increase", "rate"} {
			compare(t, name, s, &b, step, 0, nil, &scratch)
		}
		stretches += len(b.growth.stretches)
	}
	if stretches < 100 {
		t.Errorf("only %d stretches", stretches)
	}
}
