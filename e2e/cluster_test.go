//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

// cluster is a number of nodes that have everything in common.
type cluster struct {
	t     testing.TB
	nodes []*node
}

// hasty is the client of those that turn to another node when one does not answer.
var hasty = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 16}}

// startCluster starts three nodes and waits until they take writes. Tests of what all doors
// promise through failures belong into the package storm.
func startCluster(t testing.TB, more ...string) *cluster {
	t.Helper()
	folder := t.TempDir()
	secret := filepath.Join(folder, "secret")
	if err := os.WriteFile(secret, []byte("known to the nodes of this test"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := &cluster{t: t}
	var inner []string
	for i := range 3 {
		n := &node{t: t, folder: filepath.Join(folder, fmt.Sprint("node", i+1)), address: processtest.FreeAddress(t)}
		n.endpoint = endpoint{t, "http://" + n.address}
		inner = append(inner, processtest.FreeAddress(t))
		c.nodes = append(c.nodes, n)
	}
	for i, n := range c.nodes {
		n.more = append([]string{
			"--cluster.join=" + strings.Join(inner, ","), "--cluster.listen=" + inner[i],
			fmt.Sprint("--cluster.name=node", i+1), "--cluster.secret-file=" + secret,
		}, more...)
		n.start()
	}
	c.awaitReady()
	return c
}

// awaitReady waits until all nodes are ready and take writes.
func (c *cluster) awaitReady() {
	c.t.Helper()
	for i, n := range c.nodes {
		n.awaitReady()
		wait(c.t, fmt.Sprintf("node %d takes writes", i+1), func() bool {
			r, err := sendBy(hasty, http.MethodPut, n.url+"/kv/v1/e2e/ready", "", []byte("yes"))
			return err == nil && r.status/100 == 2
		})
	}
}

// other returns a node that is not n.
func (c *cluster) other(n *node) *node {
	for _, o := range c.nodes {
		if o != n {
			return o
		}
	}
	return nil
}

// leader returns the node that leads a group as status/cluster names it, or nil.
func (c *cluster) leader(group string) *node {
	for _, n := range c.nodes {
		for _, m := range n.members() {
			for _, g := range m.Leads {
				if g == group {
					return c.named(m.Name)
				}
			}
		}
	}
	return nil
}

func (c *cluster) named(name string) *node {
	for i, n := range c.nodes {
		if name == fmt.Sprint("node", i+1) {
			return n
		}
	}
	return nil
}

// member is a node as another one sees it.
type member struct {
	Name  string
	Leads []string
}

// members returns what a node says of all; nothing if it does not answer.
func (n *node) members() []member {
	r, err := sendBy(hasty, http.MethodGet, n.url+"/api/v1/status/cluster", "", nil)
	if err != nil || r.status != http.StatusOK {
		return nil
	}
	var answer struct{ Data struct{ Nodes []member } }
	if json.Unmarshal(r.body, &answer) != nil {
		return nil
	}
	return answer.Data.Nodes
}
