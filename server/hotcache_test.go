package server

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/varve-db/varve/server/config"
)

func TestNoNodeServesAStaleKeyFromItsCache(t *testing.T) {
	const key = "/kv/v1/a/k"
	nodes := startCluster(t, func(string, *config.Config, *Options) {}).nodes
	for i, step := range []struct{ method, path, body, value string }{
		{"PUT", key, "first", "first"},
		{"PUT", key, "second", "second"},
		{"POST", "/kv/v1/a", `{"operations":[{"op":"put","key":"k","value":"batch"}]}`, "batch"},
		{"POST", "/kv/txn", `{"operations":[{"op":"put","space":"a","key":"k","value":"transaction"}]}`, "transaction"},
		{"DELETE", key, "", ""},
		{"PUT", key, "again", "again"},
		{"PUT", key + "?ttl=1ms", "expired", ""},
		{"PUT", "/kv/spaces/a", `{"watch":true}`, ""},
		{"PUT", key, "watched", "watched"},
		{"DELETE", "/kv/spaces/a", "", ""},
	} {
		eventually(t, step.path, func() string {
			if a := nodes[i%len(nodes)].do(step.method, step.path, step.body); a.code/100 != 2 {
				return a.body
			}
			return ""
		})
		for read := range 2 * len(nodes) {
			var a answer
			eventually(t, "read", func() string { // It waits for a leader and for the expiry, but for no write.
				if a = nodes[read/2].get(key); a.code == 503 || a.body == "expired" {
					return a.body
				}
				return ""
			})
			if step.value == "" {
				a.want(t, fmt.Sprint("step ", i), 404, "")
			} else {
				a.want(t, fmt.Sprint("step ", i), 200, step.value)
			}
		}
	}
	for i, n := range nodes {
		if strings.Contains(n.get("/metrics").body, `varve_kv_point_reads_total{source="cache"} 0`) {
			t.Errorf("node %d has not used its cache", i)
		}
	}
}

func TestTheGuidesAlertOnHotKeys(t *testing.T) {
	page, err := os.ReadFile("../docs/keys/HOT-KEYS.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rule, _ := strings.Cut(string(page), "expr: ")
	expr, _, _ := strings.Cut(rule, "\n")
	n := startFull(t, t.TempDir(), nil)
	for labels, perSecond := range map[string]int{
		`keyspace="above",rank="1",instance="a"`: 100,
		`keyspace="above",rank="1",instance="b"`: 67,
		`keyspace="below",rank="1",instance="a"`: 166,
		`keyspace="below",rank="2",instance="a"`: 160,
	} {
		sample := fmt.Sprintf("varve_kv_hot_key_requests_per_second{%s} %d %d\n", labels, perSecond, noon.UnixMilli())
		n.do("POST", "/api/v1/import/prometheus", sample).want(t, "write", 204, "")
	}
	firing := n.query(expr, noon)
	if firing.want(t, expr, 200, `{"keyspace":"above"}`); strings.Contains(firing.body, "below") {
		t.Errorf("it fires below 10,000 requests a minute: %s", firing.body)
	}
}
