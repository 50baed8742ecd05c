package shardtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
)

func TestEachRoundThatAnAbsentShardCostsLiesInAGap(t *testing.T) {
	const groups, interval = 4, 5000
	for _, dead := range [][]int{{1}, {2}, {1, 2}} {
		withFleet(t, layout{shards: []int{1, 1}, flags: []string{"--cluster.detour-after=0"}}, func(f *fleet) {
			f.share(false)
			f.demand(1, http.MethodPost, "/api/v1/import/prometheus", fortySeries("m", time.Now()))
			for i := range groups {
				f.demand(1, http.MethodPost, "/config/v1/rules/x", fmt.Sprintf(`{name: g%d, interval: 5s, limit: 1, labels: {g: '%[1]d'},
					rules: [{record: r%[1]d, expr: count(m)}, {record: rc%[1]d, expr: vector(1)}, {record: faulty, expr: m}]}`, i))
			}
			time.Sleep(12 * time.Second)
			f.contains("before", f.get(1, gapsPath), `"gaps":[]`)
			began := time.Now().UnixMilli()
			f.kill(dead...)
			time.Sleep(40 * time.Second)
			f.start(dead...)
			time.Sleep(25 * time.Second)

			var list struct{ Data struct{ Gaps []gap.Gap } }
			f.must(json.Unmarshal([]byte(f.get(1, gapsPath).body), &list))
			for _, g := range list.Data.Gaps {
				if g.Cause != gap.Owed || g.Min < began-interval || g.Max > time.Now().UnixMilli()-interval {
					f.t.Errorf("without %v, this gap is too wide: %+v", dead, g)
				}
			}
			var read struct {
				Data struct {
					Result []struct {
						Metric map[string]string
						Values [][2]json.Number
					}
				}
			}
			f.must(json.Unmarshal([]byte(f.get(1, instant(`{__name__=~"r.+"}[1h]`, time.Now())).body), &read))
			missed := 0
			for _, s := range read.Data.Result {
				var next int64
				for _, v := range s.Values {
					seconds, _ := v[0].Float64()
					at := int64(seconds*1000 + 0.5)
					for ; next != 0 && next < at; next += interval {
						missed++
						covers := func(g gap.Gap) bool {
							return g.Min <= next && next <= g.Max && g.Allows("__name__", s.Metric["__name__"])
						}
						if !slices.ContainsFunc(list.Data.Gaps, covers) {
							f.t.Fatalf("without %v, %v lacks the round %d, and the gaps are %+v", dead, s.Metric, next, list)
						}
					}
					next = at + interval
				}
			}
			if missed < 6*groups {
				f.t.Errorf("without %v, only %d rounds are missing", dead, missed)
			}
		})
	}
}
