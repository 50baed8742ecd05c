package server

import (
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/server/config"
)

func TestHotKeysAreShownCachedAndLimited(t *testing.T) {
	n := startFull(t, t.TempDir(), withRedis)
	n.get("/kv/hot").want(t, "at rest", 200, `{"keys":[],"nodes":1,"unreached":[]}`)
	n.do("PUT", "/kv/v1/a/x%2Fy", "first").want(t, "put", 201, "")
	for range 1200 {
		n.get("/kv/v1/a/x%2Fy").want(t, "get", 200, "first")
	}
	n.redis().want("MGET"+strings.Repeat(" \xff", 2000), "nil")
	n.get("/kv/hot?keyspace=a").want(t, "on disk", 200, `{"keys":[{"keyspace":"a","key":"x/y","per_second":`)
	n.get("/kv/hot?keyspace=redis:0").want(t, "in memory", 200, `{"keys":[{"keyspace":"redis:0","key64":"/w==","per_second":`)
	metrics := n.get("/metrics")
	for _, line := range []string{`varve_kv_hot_key_requests_per_second{keyspace="a",rank="1"}`, `{keyspace="redis:0",rank="1"}`} {
		metrics.want(t, "metrics", 200, line)
	}
	if strings.Contains(metrics.body, "x/y") {
		t.Error("the metrics name a key")
	}
	if strings.Contains(metrics.body, `varve_kv_point_reads_total{source="cache"} 0`) {
		t.Error("the hot key was never read from the cache")
	}
	n.do("PUT", "/kv/v1/a/x%2Fy", "second").want(t, "put", 204, "")
	n.get("/kv/v1/a/x%2Fy").want(t, "after a write", 200, "second")
	n.do("DELETE", "/kv/spaces/a", "").want(t, "drop", 204, "")
	n.get("/kv/v1/a/x%2Fy").want(t, "after a deletion", 404, "")

	for _, name := range []string{"a", "redis:1"} {
		n.do("PUT", "/kv/spaces/"+name, `{"rate":0.001}`).want(t, name, 201, "")
	}
	n.get("/kv/v1/a/k").want(t, "the first request", 404, "")
	refused := n.do("PUT", "/kv/v1/%61/k", "v")
	if refused.want(t, "the second", 429, "keyspace a accepts 0.001 per second"); len(refused.header.Get("Retry-After")) < 3 {
		t.Errorf("Retry-After: %q", refused.header.Get("Retry-After"))
	}
	n.get("/kv/v1/b/k").want(t, "another keyspace", 404, "")
	n.redis().want("SELECT 1", "OK").want("GET k", "nil").want("GET k", "-BUSY")
}

func TestTheRateOfWritesHoldsForAWholeCluster(t *testing.T) {
	nodes := startCluster(t, func(string, *config.Config, *Options) {}).nodes
	for _, name := range []string{"redis:0", "a"} {
		eventually(t, "declare", func() string {
			if a := nodes[0].do("PUT", "/kv/spaces/"+name, `{"rate":0.001}`); a.code/100 != 2 {
				return a.body
			}
			return ""
		})
	}
	var codes []int
	for _, n := range nodes {
		n.answered(200, "GET", "/kv/spaces/a", "")
		codes = append(codes, n.do("PUT", "/kv/v1/a/k", "v").code)
	}
	if !slices.Equal(codes, []int{201, 429, 429}) {
		t.Errorf("one write at each node: %v", codes)
	}
	for i, n := range nodes {
		if a := n.get("/kv/topics/t/messages"); (a.code == 429) != (i > 0) || i > 0 && a.header.Get("Retry-After") == "" {
			t.Errorf("read %d of a topic: %d, Retry-After %q", i+1, a.code, a.header.Get("Retry-After"))
		}
	}
}
