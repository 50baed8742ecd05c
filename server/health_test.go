package server

import (
	"testing"
	"time"

	"github.com/varve-db/varve/server/config"
)

func TestReadyMeansThatRequestsWork(t *testing.T) {
	cluster := startCuttableCluster(t, func(name string, c *config.Config) {
		if name == "b" {
			c.Cluster.StaleReads = time.Hour
		}
	})
	cluster.awaitServing()
	a, b := cluster.nodes[0], cluster.nodes[1]
	a.get("/metrics").want(t, "metrics", 200, "varve_cluster_ready 1")

	cluster.cut(0, true)
	cluster.cut(1, true)
	a.answered(503, "GET", "/-/ready", "")
	a.get("/-/ready").want(t, "without a majority", 503, "no majority")
	a.get("/-/healthy").want(t, "without a majority", 200, "")
	a.get("/metrics").want(t, "metrics", 200, "varve_cluster_ready 0")
	a.get("/api/v1/status/cluster").want(t, "status", 200, `"notReady":"no majority`)
	b.answered(503, "GET", "/-/ready?strict=true", "")
	b.get("/-/ready").want(t, "with stale reads", 200, "stale reads only")

	// A node that has never reached the others has no age that stale reads could accept.
	b = cluster.restart(1, func(*config.Config) {})
	b.shows("/-/ready", "no majority")
	select {
	case <-b.Ready():
	case <-time.After(time.Minute):
		t.Fatalf("the start does not end:\n%s", b.log)
	}
	b.get("/-/ready").want(t, "after a start without a majority", 503, "no majority")

	cluster.cut(0, false)
	cluster.cut(1, false)
	cluster.awaitServing()
}

func TestNodesAreUpWithoutUDP(t *testing.T) {
	cluster := startCuttableCluster(t, func(string, *config.Config) {})
	cluster.awaitServing()
	cluster.network.Lose(1)
	for _, n := range cluster.nodes {
		n.shows("/api/v1/status/cluster", "does not get through, but TCP does")
	}
	cluster.settled()
}
