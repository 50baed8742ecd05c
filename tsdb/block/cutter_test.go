package block

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/head"
)

// TestCutterKeepsCursors compares one cutter for all windows with a new one for each.
//
//test:unraced
func TestCutterKeepsCursors(t *testing.T) {
	spared := 0
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 2))
		var b series.Batch
		b.AddEncodedRow(nil)
		at := int64(100)
		for range 100 {
			at += r.Int64N(1 + r.Int64N(40))
			b.AddSample(at-r.Int64N(5)/4*r.Int64N(90), int64(seed%2), float64(r.IntN(3)))
		}
		f := Flush{Epoch: head.NewEpoch(1), Width: 20, Members: make([]Member, 1)}
		f.Epoch.Append(&b, []index.Ref{1})
		var kept cutter
		for ; f.ID.Start <= at; f.ID.Start += f.Width {
			spared += len(kept.cursors)
			got, _, conflicts, err := kept.cut(&f, 1)
			want, _, wanted, failed := new(cutter).cut(&f, 1)
			if err != nil || failed != nil || conflicts != wanted || len(got)+len(want) > 0 && !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d, from %d: %v, %v, want %v, %v", seed, f.ID.Start, got, err, want, failed)
			}
		}
		if len(kept.cursors) > 0 {
			t.Fatalf("seed %d: a cursor is left", seed)
		}
		f.Epoch.Release()
	}
	if spared < 1000 {
		t.Errorf("only %d windows began at a cursor", spared)
	}
}
