package index

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
)

// BenchmarkWideLabel reads a metric whose series each have a path of their own.
func BenchmarkWideLabel(b *testing.B) {
	for _, n := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			table := New(Options{})
			refs := resolveSets(table, 0, 2, wideSets(rand.New(rand.NewPCG(1, 2)), n))
			metric := LabelQuery{Matchers: selector(labels.MatchEqual, "__name__", "requests"), Limit: 100}
			reads := map[string]func(){
				"sort":         func() { table.SortByLabels(slices.Clone(refs)) },
				"pairs":        func() { pairsIn(new(Order), table, refs) },
				"first series": func() { table.First(metric) },
				"first values": func() { table.SearchValues(metric, "path") },
			}
			for name, pattern := range map[string]string{
				"contains": ".*abc1.*", "folded": "(?i).*ABC1.*", "classes": "/api/v[12]/(users|carts)/[0-9]{3}a.*ff",
			} {
				ms := selector(labels.MatchRegexp, "path", pattern)
				reads[name] = func() { table.Match(0, ms, 0, nil) }
			}
			for name, read := range reads {
				b.Run(name, func(b *testing.B) {
					for b.Loop() {
						table.reads.memo.Clear()
						read()
					}
				})
				if name == "sort" || name == "pairs" { // nothing is kept of them
					continue
				}
				b.Run(name+" again", func(b *testing.B) {
					for b.Loop() {
						read()
					}
				})
			}
		})
	}
}
