package server

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/member"
)

const clusterSettingsPath = "/api/v1/admin/cluster/settings"

func otherKeySettings(c *config.Config) {
	c.Redis.Overrides = "2:durability=none 3:max-memory=1MiB,eviction=allkeys-lru"
	c.Topics.Database = 1
	c.Documents.Database = "other"
}

// awaitServing waits until requests work on all nodes.
func (c *cuttableCluster) awaitServing() {
	c.t.Helper()
	for _, n := range c.nodes {
		n.answered(200, "GET", "/-/ready", "")
	}
	c.settled()
}

func TestFlagsOfOneNodeDoNotDecideWhatIsKept(t *testing.T) {
	cluster := startCuttableCluster(t, func(name string, c *config.Config) {
		if name != "a" { // the founder
			otherKeySettings(c)
			c.Query.PointsMax = 5
		}
	})
	cluster.awaitServing()
	a, b := cluster.nodes[0], cluster.nodes[1]
	const keys = 30
	for i := range keys {
		a.answered(201, "PUT", fmt.Sprint("/kv/v1/redis:3/", i), strings.Repeat("x", 100_000))
	}
	a.answered(201, "PUT", "/kv/v1/redis:2/k", "durable")
	a.answered(201, "PUT", "/kv/topics/t", "{}")
	a.answered(201, "PUT", "/kv/docs/users/1", `{"a":1}`)
	b.shows(clusterSettingsPath, `{"setting":"topics.database","nodes":{"a":"0","b":"1","c":"1"},"odd":["b","c"]}`)
	b.shows("/api/v1/status/cluster", `{"node":"a","kind":"settings","text":"varve cluster settings shows how it differs from the cluster in: query.max-points"}`)
	a.shows("/metrics", `varve_cluster_problem{kind="settings",node="c"} 1`)
	if !strings.Contains(a.log.String(), `msg="nodes have different settings" setting=query.max-points`) {
		t.Errorf("the log says\n%s", a.log)
	}

	a.stop()
	b.answered(201, "PUT", "/kv/v1/redis:3/more", "x")
	for i := range keys {
		b.answered(200, "GET", fmt.Sprint("/kv/v1/redis:3/", i), "")
	}
	for _, path := range []string{"/kv/v1/redis:2/k", "/kv/topics/t", "/kv/docs/users/1"} {
		b.answered(200, "GET", path, "")
	}

	// The last node gets the new values. All nodes follow them without another restart.
	cluster.restart(0, otherKeySettings)
	for _, n := range cluster.nodes {
		n.shows(clusterSettingsPath, `"topics.database":"1"`)
		n.answered(404, "GET", "/kv/docs/users/1", "")
		n.answered(404, "GET", "/kv/topics/t", "")
	}
	b.shows("/api/v1/status/keyspaces", `"eviction":"allkeys-lru"`)
	b.answered(404, "GET", "/kv/v1/redis:2/k", "")
}

func TestUpgradedClusterTakesOnlySettingsOfAllNodes(t *testing.T) {
	cluster := startCuttableCluster(t, func(name string, c *config.Config) {
		c.Documents.Database = "of_" + name
		c.Topics.Database = 4
	})
	cluster.awaitServing()
	for _, n := range cluster.nodes { // as an earlier version left the folders
		n.stop()
		store, err := pebblekv.Open(filepath.Join(n.Config().Storage.Path, config.StoreFolder), pebblekv.Options{Reserve: -1})
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(member.WriteShared(store, config.Shared{}), store.Close()); err != nil {
			t.Fatal(err)
		}
	}
	for i := range cluster.nodes {
		cluster.restart(i, func(*config.Config) {})
	}
	for i, n := range cluster.nodes {
		n.shows(clusterSettingsPath, `"topics.database":"4"`)
		n.shows(clusterSettingsPath, `{"setting":"documents.database","nodes":{"a":"of_a","b":"of_b","c":"of_c"}`)
		if shared := dataOf[struct{ Shared config.Shared }](t, n.get(clusterSettingsPath)).Shared; shared["documents.database"] != "" {
			t.Errorf("the cluster took %v", shared)
		}
		n.shows("/kv/docs", `"of_`+string(rune('a'+i))+`"`)
	}
}

func TestNodeWithLessMemoryForKeysLeavesTheLeadToOthers(t *testing.T) {
	cluster := startCuttableCluster(t, func(_ string, c *config.Config) { c.Redis.MaxMemory = config.AutoSize{Bytes: 32 << 20} })
	cluster.awaitServing()
	a := cluster.restart(0, func(c *config.Config) { c.Redis.MaxMemory.Bytes = 2 << 20 })
	a.answered(200, "GET", "/-/ready", "")
	if reasons := a.health.member.Load().Abstains(); len(reasons) != 1 || !strings.Contains(reasons[0], "below the cluster's 32MiB") {
		t.Errorf("it abstains for %q", reasons)
	}
}
