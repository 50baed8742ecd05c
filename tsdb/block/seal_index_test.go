package block

import (
	"cmp"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/series"
)

func TestShortcutsKeepTheSealedOrder(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.Of(t), 1))
	long := strings.Repeat("x", 127)
	names := []string{"A", "__a__", "__name__", "job", "la", "le", "lee", long + "y", "z"}
	values := []string{"", "", "1", "2", "10", "1e1", "+Inf", "NaN", "-3", "x", "1e999", long, long + "a", long + "b"}
	builder := labels.NewBuilder(labels.EmptyLabels())
	var a series.Labels
	for range 30_000 {
		for range r.IntN(4) {
			builder.Set(names[r.IntN(len(names))], values[r.IntN(len(values))])
		}
		builder.Reset(builder.Labels())
		b := series.AppendLabels(nil, builder.Labels())
		if got, want := CompareSealed(a, b), compareByPairs(a, b); cmp.Compare(got, 0) != cmp.Compare(want, 0) {
			t.Fatalf("%s and %s compare as %d, want %d", a, b, got, want)
		}
		a = b
	}
}

//test:unraced
func TestPostingsRowTakesManyRunsInBatches(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.Of(t), 1))
	var p postingsRow
	for _, count := range []int{10 * postingsBatch, 1, postingsRunsMax, 3 * postingsRunsMax} {
		want, got := roaring.New(), roaring.New()
		end := uint64(0)
		for range count {
			first := end + r.Uint64N(3)
			end = first + 1 + r.Uint64N(1<<r.IntN(10))
			p.addRun(first, end)
			want.AddRange(first, end)
		}
		if p.runs.count > postingsBatch {
			t.Errorf("%d runs wait", p.runs.count)
		}
		row, err := p.finish(nil)
		if err := cmp.Or(err, addPostings(got, row, math.MaxUint32)); err != nil || !got.Equals(want) {
			t.Errorf("the row of %d runs has other ordinals: %v", count, err)
		}
	}
}
