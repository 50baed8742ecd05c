package shardtest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestAFullShardKeepsAlertsFiringAndAnswersNameTheLag(t *testing.T) {
	flags := []string{"--query.lookback-delta=20s", "--cluster.detour-after=1h", "--rules.alert.warm-up=5s"}
	withFleet(t, layout{shards: []int{1, 1}, flags: flags}, func(f *fleet) {
		const groups, pods = 4, 8 // Each shard gets some.
		f.share(false)
		for g := range groups {
			for _, text := range []string{
				`{name: g%d, catch_up: true, interval: 5s, rules: [{record: copy%[1]d, expr: trouble}]}`,
				`{name: a%d, interval: 5s, rules: [{alert: A%[1]d, expr: trouble == 1}]}`,
			} {
				f.await("the level of all nodes", func() bool {
					return f.ask(1, http.MethodPost, "/config/v1/rules/x", fmt.Sprintf(text, g)).code == http.StatusAccepted
				})
			}
		}
		live := func(rounds, value, firing, lagging int) {
			f.t.Helper()
			for range rounds {
				var lines strings.Builder
				for pod := range pods {
					fmt.Fprintf(&lines, "trouble{pod=\"%d\"} %d\n", pod, value)
				}
				f.ask(1, http.MethodPost, "/api/v1/import/prometheus", lines.String())
				time.Sleep(5 * time.Second)
			}
			for node := 1; node <= 2; node++ {
				if r := f.get(node, "/api/v1/alerts"); strings.Count(r.body, `"firing"`) != firing {
					f.t.Errorf("want %d alerts: %s", firing, r)
				}
				if r := f.get(node, instant(`count({__name__=~"copy."})`, time.Now())); strings.Count(r.body, "rule group") != lagging {
					f.t.Errorf("want %d groups that lag: %s", lagging, r)
				}
			}
		}
		live(4, 1, groups*pods, 0)
		f.fill(2, true)
		live(7, 1, groups*pods, groups)
		f.contains("an answer", f.get(1, instant("trouble", time.Now())), "a full disk has refused samples")
		f.fill(2, false)
		live(6, 0, 0, 0)
	})
}
