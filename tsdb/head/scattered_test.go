package head

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
)

// TestScatteredRowsKeepTheirOrder appends rows of many stripes, two of which share a group, and
// several rows of each series: all must land in the open chunks.
func TestScatteredRowsKeepTheirOrder(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	e, sent := newEpoch(t), map[index.Ref]int{}
	for range 10 {
		var b series.Batch
		var refs []index.Ref
		for range 2000 {
			ref := index.Ref([]int{0, 1, 2, 7, 1 + scatterGroups}[random.IntN(5)]*index.PageRefs + random.IntN(20))
			sent[ref]++
			b.AddEncodedRow(nil)
			b.AddSample(int64(sent[ref]), 0, float64(ref)/float64(sent[ref]))
			refs = append(refs, ref)
		}
		if !scattered(refs) {
			t.Fatal("the rows do not count as scattered")
		}
		e.Append(&b, refs)
	}
	sent[0] = 0 // such rows are left out
	for ref, n := range sent {
		samples, lists := contents(t, e, ref, math.MinInt64, math.MaxInt64)
		if len(samples) != n || lists > 1 {
			t.Fatalf("series %d has %d samples in %d lists, want %d in one", ref, len(samples), lists, n)
		}
		for _, s := range samples {
			if s.Bits != math.Float64bits(float64(ref)/float64(s.Time)) {
				t.Fatalf("series %d has the sample of another at %d", ref, s.Time)
			}
		}
	}
}
