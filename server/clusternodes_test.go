package server

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/server/config"
)

// running is a clock that begins at noon.
func running() func() time.Time {
	began := time.Now()
	return func() time.Time { return noon.Add(time.Since(began)) }
}

// clusterNodes are whole nodes of one cluster in this process.
type clusterNodes struct {
	t     *testing.T
	nodes []*testNode
}

// startCluster starts three nodes, a, b and c, and waits until they take writes. It leaves what
// change does of each one's settings.
func startCluster(t *testing.T, change func(name string, c *config.Config, o *Options)) *clusterNodes {
	t.Helper()
	addresses := []string{processtest.FreeAddress(t), processtest.FreeAddress(t), processtest.FreeAddress(t)}
	now := running()
	cluster := &clusterNodes{t: t}
	for i, address := range addresses {
		name := string(rune('a' + i))
		cluster.nodes = append(cluster.nodes, openNode(t, func(c *config.Config, o *Options) {
			c.Storage.Memory = config.AutoSize{Bytes: 256 << 20}
			c.SelfScrape.Interval = 0
			c.Cluster.Join, c.Cluster.Listen, c.Cluster.Name = strings.Join(addresses, ","), address, name
			c.Web.EnableAdminAPI = true
			o.Now = now
			change(name, c, o)
		}, nil).serve())
	}
	t.Cleanup(func() {
		for i, n := range cluster.nodes {
			if t.Failed() {
				t.Logf("the log of %c:\n%s", 'a'+i, n.log)
			}
		}
	})
	for _, n := range cluster.nodes {
		select {
		case <-n.Ready():
		case err := <-n.served:
			t.Fatalf("a node ended: %v\n%s", err, n.log)
		case <-time.After(time.Minute):
			t.Fatalf("a node is not ready after a minute:\n%s", n.log)
		}
	}
	return cluster
}

// eventually waits until f returns "", and else fails with what it returned last.
func eventually(t *testing.T, what string, f func() string) {
	t.Helper()
	last := ""
	for until := time.Now().Add(2 * time.Minute); time.Now().Before(until); time.Sleep(50 * time.Millisecond) {
		if last = f(); last == "" {
			return
		}
	}
	t.Fatalf("%s: %s", what, last)
}

// answered sends a request until it is answered with a code.
func (n *testNode) answered(code int, method, path, body string, headers ...string) {
	n.t.Helper()
	eventually(n.t, method+" "+path, func() string {
		if a := n.do(method, path, body, headers...); a.code != code {
			return fmt.Sprint(a.code, " ", a.body)
		}
		return ""
	})
}

// data decodes the data of an answer.
func (a answer) data(t *testing.T, to any) {
	t.Helper()
	var whole struct{ Data json.RawMessage }
	if err := json.Unmarshal([]byte(a.body), &whole); err != nil {
		t.Fatalf("%s: %v", a.body, err)
	}
	if err := json.Unmarshal(whole.Data, to); err != nil {
		t.Fatalf("%s: %v", a.body, err)
	}
}
