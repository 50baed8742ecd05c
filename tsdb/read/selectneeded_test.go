package read

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

func TestCutSetsHaveTheNeededLabelsAndTellTheOthersApart(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	all := []string{"A", "__name__", "job", "l", "le", "lee", "pod", strings.Repeat("z", 300)}
	for range 50 {
		cutter := labelCutter{names: slices.DeleteFunc(slices.Clone(all), func(string) bool { return r.IntN(3) > 0 })}
		hashes, others := map[string]string{}, map[string]string{}
		for range 200 {
			b := labels.NewBuilder(labels.EmptyLabels())
			for _, name := range all {
				b.Set(name, []string{"", "1", "1", "1", strings.Repeat("2", 260)}[r.IntN(5)])
			}
			whole := b.Labels()
			cut := cutter.cut(whole).Copy()
			needed, rest := whole.MatchLabels(true, cutter.names...), b.Del(cutter.names...).Labels().String()
			if got := labels.NewBuilder(cut).Del(series.OthersLabel).Labels(); !labels.Equal(got, needed) {
				t.Fatalf("%v of %v are %v", cutter.names, whole, got)
			}
			hash := fmt.Sprintf("%x", cut.Get(series.OthersLabel))
			if _, known := hashes[rest]; !known && others[hash] == "" {
				hashes[rest], others[hash] = hash, rest
			}
			if hashes[rest] != hash || others[hash] != rest {
				t.Fatalf("%s has the hashes %q and %q, and the second stands for %s", rest, hashes[rest], hash, others[hash])
			}
		}
	}
}
