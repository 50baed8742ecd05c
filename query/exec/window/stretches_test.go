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

// TestYoungCountersShareEdges computes counters with the same times, which are near 0 at different steps.
func TestYoungCountersShareEdges(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	var b Bounds
	var scratch Scratch
	kept := 0
	for range 40 {
		s := Samples{Values: make([]float64, 60)}
		for k := range int64(60) {
			s.Times = append(s.Times, k*1000+r.Int64N(900))
		}
		b.Set(s, r.Int64N(5000), 700, 2000+r.Int64N(50_000), 80)
		for i := range 8 {
			v := float64(r.IntN(2) * 1000)
			for k := range s.Values {
				v = v*float64(min(r.IntN(15), 1)) + r.Float64()
				s.Values[k] = v
			}
			compare(t, []string{"increase", "rate"}[i/4], s, &b, 700, 0, nil, &scratch)
		}
		kept += len(b.growth.young)
	}
	if kept < 400 {
		t.Errorf("only %d edges were kept", kept)
	}
}
