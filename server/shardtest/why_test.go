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
			fmt.Fprintf(&lines, "gone{pod=\"p%d\"} 1 %d\n", pod, now.Add(-time.Hour-time.Duration(pod)*time.Minute).UnixMilli())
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
