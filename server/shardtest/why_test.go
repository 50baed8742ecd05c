package shardtest

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"
)

func TestRefusalsNameTheClientBehindAFollower(t *testing.T) {
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		for i := 1; i <= 3; i++ {
			f.contains("too old", f.ask(i, http.MethodPost, "/api/v1/import/prometheus", "m 1 1000\n", "Varve-Passed-Sender", "192.0.2.1:1"), "400 ")
		}
		for i := 1; i <= 3; i++ {
			got := f.get(i, "/api/v1/status/refused")
			f.contains("one sender", got, `"samples":3,"requests":3`)
			for _, wrong := range []string{"192.0.2.1", "warnings", `"` + f.nodes[i].address + `"`} {
				if strings.Contains(got.body, wrong) {
					t.Errorf("node %d has %s: %s", i, wrong, got)
				}
			}
		}
		leader := f.leader(1)
		f.stop(leader)
		f.contains("a missing node", f.get(leader%3+1, "/api/v1/status/refused"), "200 ", f.nodes[leader].name+" has refused is missing")
	})
}

func TestEmptyResultsAreExplainedOverShards(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, reference: true}, func(f *fleet) {
		f.share(false)
		now, blue := time.Now(), []string{"X-Scope-OrgID", "blue"}
		var lines strings.Builder
		for pod := range 20 {
			fmt.Fprintf(&lines, "errors{job=\"shop\",pod=\"p%d\",code=\"500\"} 1 %d\nserved{job=\"shop\",pod=\"p%[1]d\"} 9 %[2]d\n", pod, now.UnixMilli())
			fmt.Fprintf(&lines, "gone{pod=\"p%d\"} 1 %d\n", pod, now.Add(-time.Hour-10*time.Second-time.Duration(pod)*time.Minute).UnixMilli())
		}
		f.write(1, lines.String(), blue...)
		why := func(query string) string {
			return fmt.Sprintf("/api/v1/query_why?time=%d&query=%s", now.Unix()+1, url.QueryEscape(query))
		}
		for i := 1; i <= 2; i++ {
			f.contains("a value", f.same(i, why(`served{job="shopp"}`), blue...), `"query":"served{job=\"shop\"}"`)
			f.contains("a join", f.same(i, why("errors / served"), blue...), `"query":"errors / ignoring (code) served"`)
			f.contains("another time", f.same(i, why("gone"), blue...), "1h ago", "Go to that time")
			f.contains("another tenant", f.get(i, why("servd")), `"text":"No metric is called `+"`servd`"+`.","metric":"servd","corrections":[]`)
			f.contains("too old", f.ask(i, http.MethodPost, "/api/v1/import/prometheus", "m 1 1000\n", blue...), "400 ")
		}
		f.contains("refusals of both shards", f.get(2, "/api/v1/status/refused", blue...), `"samples":2,"requests":2`)
		f.contains("refusals of another tenant", f.get(2, "/api/v1/status/refused"), `"senders":[]`)
	})
}

func TestEmptyResultsNameTheirTarget(t *testing.T) {
	// Nothing listens at these addresses of the simulated network.
	const file = `
global: {scrape_interval: 2s}
scrape_configs:
- {job_name: web, params: {token: [hidden]}, static_configs: [{targets: ['127.0.0.9:1', '127.0.0.9:2', '127.0.0.9:3', '127.0.0.9:4']}]}
- job_name: staging
  static_configs: [{targets: ['127.0.0.9:5'], labels: {env: stage, __meta_pod: cart}}]
  relabel_configs: [{action: keep, source_labels: [env], regex: prod}, {source_labels: [__meta_pod], target_label: pod}]
`
	for nodes, shards := range map[int][]int{3: {3}, 2: {1, 1}} {
		withFleet(t, layout{shards: shards, file: file}, func(f *fleet) {
			if len(shards) > 1 {
				f.share(false)
			}
			f.write(1, fmt.Sprintf("m{job=\"web\",instance=\"127.0.0.9:6\"} 1 %d\n", time.Now().UnixMilli()))
			time.Sleep(15 * time.Second)
			for query, want := range map[string]string{
				`m{instance="127.0.0.9:1"}`: "The target `127.0.0.9:1` of the job `web` is down: `",
				`other{job="web"}`:          "4 matching targets are down.",
				`up{job="staging"}`:         "Rule 1 is `keep \\\"prod\\\"`, and the target has `env=\\\"stage\\\"`.",
				`m{pod="cart",code="200"}`:  "Relabelling drops the target `127.0.0.9:5` of the job `staging`.",
				`up{job="web",zone="a"}`:    `"findings":[{"kind":"label"`,
			} {
				path := "/api/v1/query_why?query=" + url.QueryEscape(query)
				for i := 1; i <= nodes; i++ {
					got := f.get(i, path)
					f.contains(query, got, want)
					if strings.Contains(got.body, `"query":`) || strings.Contains(got.body, "hidden") || strings.Contains(got.body, "warnings") {
						t.Errorf("%s at node %d has a correction, a secret or a warning: %s", query, i, got)
					}
					for _, tenants := range []string{"blue", "blue|red"} {
						f.contains(tenants, f.get(i, path, "X-Scope-OrgID", tenants), `"findings":[{"kind":"metric"`)
					}
				}
			}
		})
	}
}
