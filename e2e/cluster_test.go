//go:build e2e

package e2e

import (
	"net/http"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

// cluster is a number of nodes that have everything in common.
type cluster struct {
	*processtest.Cluster
	nodes []*node
}

// hasty is the client of those that turn to another node when one does not answer.
var hasty = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 16}}

// startCluster starts three nodes and waits until they take writes. Tests of what all doors
// promise through failures belong into the package storm.
func startCluster(t testing.TB, more ...string) *cluster {
	t.Helper()
	c := &cluster{Cluster: processtest.NewCluster(t, 3, more...)}
	for _, n := range c.Nodes {
		c.nodes = append(c.nodes, nodeOf(t, n))
	}
	c.Start(flags...)
	return c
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

func (c *cluster) leader(log string) *node { return c.nodes[c.Leader(log)] }
