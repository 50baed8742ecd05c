package window

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/varve-db/varve/chunks/column"
)

// TestNewestDecidesPositions compares the positions of samples with the same Newest.
func TestNewestDecidesPositions(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 4))
	type known struct {
		at       []int32
		lookback int64
	}
	seen, repeated := map[Newest]known{}, 0
	for range 60_000 {
		every := []int64{1, 3, 5}[r.IntN(3)]
		s := Samples{Rhythm: column.Rhythm{Every: every, First: r.Int64N(40) - 20, Late: r.Int64N(every)}, Times: make([]int64, 1+r.IntN(6))}
		for k := range s.Times {
			s.Times[k] = s.Rhythm.At(k) + r.Int64N(s.Rhythm.Late+1)
		}
		start, step, lookback, n := r.Int64N(40)-20, 1+r.Int64N(8), 6*every, 1+r.IntN(6)
		if r.IntN(10) == 0 {
			lookback = 1 + r.Int64N(every)
		}
		newest, ok := s.Newest(start, step, lookback, n)
		if !ok {
			continue
		}
		at := make([]int32, n)
		for i := range at {
			ref := start + int64(i)*step
			at[i] = -1
			for k, time := range s.Times {
				if time <= ref && time > ref-lookback {
					at[i] = int32(k)
				}
			}
		}
		before, found := seen[newest]
		if !found {
			seen[newest] = known{at, lookback}
			continue
		}
		repeated++
		if !slices.Equal(before.at, at) {
			t.Fatalf("%+v: %v with a lookback of %d, %v with %d", newest, before.at, before.lookback, at, lookback)
		}
	}
	if repeated < 1000 {
		t.Errorf("only %d of the shapes came again", repeated)
	}
}

// TestShortWindows compares every function with Prometheus's where a window holds less
// than two samples, or a few, which all come a little late.
func TestShortWindows(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 6))
	const every, late = 1000, 100
	var b Bounds
	var scratch Scratch
	for name := range functions {
		for shape := range shapes {
			s := randomSamples(r, shape, 40)
			for k := range s.Times {
				s.Times[k] = int64(k)*every + r.Int64N(late+1)
			}
			s.Rhythm = column.Rhythm{Every: every, Late: late}
			for _, span := range []int64{1, every / 2, every, 2 * every, 5 * every} {
				b.Set(s, 2*every+late+500, every*(1+r.Int64N(3)), span, 12)
				compare(t, name, s, &b, b.Step, 0, randomParams(r, name, b.Steps()), &scratch)
			}
		}
	}
}

func TestAWalkClampsItsPositions(t *testing.T) {
	for _, step := range []int64{0, 10, 15, 30} {
		for at := int64(-9); at < 12; at++ {
			w, got := walk{whole: step / 10, rest: step % 10, every: 10, samples: 8}, make([]int32, 7)
			w.fill(got, at, 3)
			for i := range got {
				if want := min(max(at+(3+int64(i)*step)/10, 0), 8); int64(got[i]) != want {
					t.Fatalf("steps of %d from %d: got %v, want %d at %d", step, at, got, want, i)
				}
			}
		}
	}
}
