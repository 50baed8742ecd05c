package exec

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/query/exec/window"
)

func TestKeptBoundsAreThoseOfTheSeries(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	f := &rangeFunction{grid: Grid{Start: 0, End: 600, Step: 30}, step: 30, span: 100}
	var targets []window.Samples
	// Two targets differ only in their number of samples, and the last one is not punctual.
	for _, target := range []struct{ first, count, late int64 }{{7, 12, 0}, {7, 15, 0}, {200, 12, 0}, {7, 12, 4}} {
		var times []int64
		for k := range target.count {
			times = append(times, target.first+30*k+k%2*target.late)
		}
		targets = append(targets, window.Samples{Times: times, Rhythm: column.RhythmOf(times)})
	}
	var sc rangeScratch
	for i := range 500 {
		s := samples{Samples: targets[r.IntN(len(targets))], alike: uint64(i + 1)}
		own := f.looks().reachOfFloats(&s.Samples)
		var want window.Bounds
		f.locate(&want, &s.Samples, own)
		f.locateFloats(&sc, &s, own)
		if got := &sc.bounds; got.First != want.First || !slices.Equal(got.From, want.From) || !slices.Equal(got.To, want.To) {
			t.Fatalf("series %d has the windows %v to %v, want %v to %v", i, got.From, got.To, want.From, want.To)
		}
	}
	if !sc.byTurns {
		t.Error("the worker has not kept two sets of bounds")
	}
}
