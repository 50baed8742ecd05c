package block

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// TestTimesOfARhythm asks timestamps that are left out what it asks of those that are there.
func TestTimesOfARhythm(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 1000 {
		full := newTimes(steadyTimes(r.Int64N(200)-100, 1+r.Int64N(30), 2+r.IntN(40)))
		bare := full
		bare.All = nil
		from := r.IntN(full.Len())
		to := from + 1 + r.IntN(full.Len()-from)
		want, got := full.slice(from, to), bare.slice(from, to)
		if got.Len() != to-from || !slices.Equal(got.AppendTo([]int64{7})[1:], want.All) {
			t.Fatalf("%+v has %d timestamps %v, want %v", got, got.Len(), got.AppendTo(nil), want.All)
		}
		for at := want.First - 40; at < want.Last+40; at++ {
			if got.UpTo(at) != want.UpTo(at) {
				t.Fatalf("%d of %v are up to %d", got.UpTo(at), want.All, at)
			}
		}
	}
}

// TestRhythmOfRuns cuts timestamps that are punctual, late or missing into runs. A rhythm of the runs holds for them all.
func TestRhythmOfRuns(t *testing.T) {
	r, found := rand.New(rand.NewPCG(2, 2)), 0
	const rounds = 2000
	for range rounds {
		all := steadyTimes(r.Int64N(1e6), 15_000, 10+r.IntN(50))
		for range r.IntN(3) {
			all[r.IntN(len(all))] += r.Int64N(7000)
		}
		if r.IntN(4) == 0 {
			all = slices.Delete(all, 5, 6)
		}
		var runs []*SealedEntry
		for run := range slices.Chunk(all, 2+r.IntN(20)) {
			runs = append(runs, &SealedEntry{Times: newTimes(run)})
		}
		rhythm := RhythmOf(runs)
		if rhythm.Every == 0 {
			continue
		}
		found++
		if !rhythm.Holds(0, all) || 2*rhythm.Late >= rhythm.Every {
			t.Fatalf("%+v is not the rhythm of %v", rhythm, all)
		}
	}
	if found < rounds/2 {
		t.Errorf("%d of %d have a rhythm", found, rounds)
	}
}
