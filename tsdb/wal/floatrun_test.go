package wal

import (
	"bytes"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
)

func TestLongRowsEqualSingleSamples(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		var rows, singles series.Batch
		var rowRefs, singleRefs []index.Ref
		at, step, v := int64(0), int64(30_000), 0.0
		for range 3 {
			ref := index.Ref(r.IntN(4))
			rows.AddEncodedRow(nil)
			rowRefs = append(rowRefs, ref)
			for range r.IntN(3 * runPiece) {
				if r.Uint64N(1+5*seed) == 0 {
					step = int64(r.Uint64()) >> r.IntN(64)
				}
				if r.IntN(3) == 0 {
					v = []float64{0, r.Float64(), float64(r.Int64() >> r.IntN(64)), math.Float64frombits(value.StaleNaN)}[r.IntN(4)]
				}
				at += step
				rows.AddSample(at, 0, v)
				singles.AddEncodedRow(nil)
				singles.AddSample(at, 0, v)
				singleRefs = append(singleRefs, ref)
			}
		}
		if !bytes.Equal(appendFloatSamples(nil, &rows, rowRefs), appendFloatSamples(nil, &singles, singleRefs)) {
			t.Fatalf("seed %d: the records differ", seed)
		}
	}
}
