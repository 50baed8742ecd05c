package server

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/server/config"
)

// aloneInCluster makes a node the only one of its cluster. Its logs need a clock that goes.
func aloneInCluster(t *testing.T) func(*config.Config, *Options) {
	address := processtest.FreeAddress(t)
	return func(c *config.Config, o *Options) {
		c.Cluster.Join, c.Cluster.Listen, c.Cluster.Name = address, address, "n1"
		c.Redis.Listen = "127.0.0.1:0"
		o.Now = time.Now
	}
}

func TestClusterStatus(t *testing.T) {
	const path = "/api/v1/status/cluster"
	n := openNode(t, nil, fakeParts()).serve().awaitReady()
	n.get(path).want(t, "of a node that is alone", 200, `{"data":{"alone":true},"status":"success"}`)

	n = startFull(t, t.TempDir(), func(c *config.Config, o *Options) {
		aloneInCluster(t)(c, o)
		c.Web.EnableAdminAPI = true
	})
	got := dataOf[clusterStatus](t, n.get(path))
	for range 12_000 { // until it has elected itself
		if got.Complete && len(got.Groups) == 2 && got.Groups[0].Leader != "" && got.Groups[1].Leader != "" {
			break
		}
		time.Sleep(10 * time.Millisecond)
		got = dataOf[clusterStatus](t, n.get(path))
	}
	if got.Alone || !got.Complete || got.Cluster == "" || got.Node != "n1" || len(got.Groups) != 2 || len(got.Nodes) != 1 {
		t.Fatalf("%+v", *got.Status)
	}
	own := got.Nodes[0]
	if !own.Self || own.Name != "n1" || own.State != "up" || own.Role != "voter" || !reflect.DeepEqual(own.Leads, []string{"samples", "keyspaces"}) || own.HTTP != n.Address() {
		t.Errorf("%+v", own)
	}
	for _, g := range got.Groups {
		if g.Leader != "n1" || g.Applied == 0 || g.Applied != own.Applied[g.Name] {
			t.Errorf("%+v, %+v", g, own)
		}
	}
	n.get("/metrics").want(t, "metrics", 200, `varve_cluster_members{state="up"} 1`)
	n.get("/metrics").want(t, "metrics", 200, "varve_cluster_leaderless_groups 0")
	for name, want := range map[string]int{"n1": 409, "n2": 404} {
		if a := n.do("DELETE", "/api/v1/admin/cluster/nodes/"+name, ""); a.code != want {
			t.Errorf("removal of %s: %d %s, want %d", name, a.code, a.body, want)
		}
	}
}

// TestClusterStatusWhileWaiting asks a node whose cluster lacks another one.
func TestClusterStatusWhileWaiting(t *testing.T) {
	n := openNode(t, func(c *config.Config, o *Options) {
		aloneInCluster(t)(c, o)
		c.Cluster.Join += ",127.0.0.1:1"
	}, nil).serve()
	defer n.Close()
	var got clusterStatus
	for range 12_000 {
		got = dataOf[clusterStatus](t, n.get("/api/v1/status/cluster"))
		if len(got.Nodes) == 1 && got.Waiting != "" && strings.Contains(got.Waiting, "127.0.0.1:1") {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	if got.Complete || !strings.Contains(got.Waiting, "127.0.0.1:1") || got.Nodes[0].Role != "learner" {
		t.Errorf("%+v", got)
	}
}
