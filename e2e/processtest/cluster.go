//go:build linux

package processtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
)

// Cluster is the nodes of a first shard, followed by spares. Their names are n1, n2 and so on.
type Cluster struct {
	Nodes      []*Node
	SecretFile string // "": the nodes trust the loopback

	t     testing.TB
	size  int // of the first shard
	flags []string
}

// NewCluster prepares nodes with the same flags. With the size 1 it prepares a single node.
func NewCluster(t testing.TB, size int, flags ...string) *Cluster {
	t.Helper()
	c := &Cluster{t: t, size: size, flags: flags, SecretFile: File(t, "known to the nodes of this test")}
	c.Add(size)
	if size == 1 {
		c.Nodes[0].Cluster = nil
	}
	return c
}

// Add prepares more nodes and returns them. Nodes beyond the first shard start as spares.
func (c *Cluster) Add(count int) []*Node {
	for range count {
		n := NewNode(c.t, c.flags...)
		n.Name = fmt.Sprint("n", len(c.Nodes)+1)
		n.Between = FreeAddress(c.t)
		n.Cluster = c
		c.Nodes = append(c.Nodes, n)
	}
	return c.Nodes[len(c.Nodes)-count:]
}

func (c *Cluster) flagsOf(n *Node) []string {
	var join []string
	for _, member := range c.Nodes[:c.size] {
		join = append(join, member.Between)
	}
	flags := []string{"--cluster.join=" + strings.Join(join, ","), "--cluster.listen=" + n.Between, "--cluster.name=" + n.Name}
	if c.SecretFile != "" {
		flags = append(flags, "--cluster.secret-file="+c.SecretFile)
	}
	if slices.Index(c.Nodes, n) >= c.size {
		flags = append(flags, "--cluster.spare")
	}
	return flags
}

// Listen calls Listen of each node, and returns the addresses in their order.
func (c *Cluster) Listen(flag string) (addresses []string) {
	for _, n := range c.Nodes {
		addresses = append(addresses, n.Listen(flag))
	}
	return addresses
}

// Start starts the nodes that have not run yet, and calls AwaitWrites.
func (c *Cluster) Start(defaults ...string) {
	c.t.Helper()
	for _, n := range c.Nodes {
		if n.Process == nil {
			n.Start(defaults...)
		}
	}
	c.AwaitWrites()
}

// AwaitWrites waits until each node of the first shard is ready and takes writes.
func (c *Cluster) AwaitWrites() {
	c.t.Helper()
	for _, n := range c.Nodes[:c.size] {
		n.AwaitReady()
		n.Insist(http.MethodPut, "/kv/v1/e2e/ready", "yes", "")
	}
}

// Grow makes a shard of the spares, and waits until all nodes are ready.
func (c *Cluster) Grow() {
	c.t.Helper()
	c.Nodes[0].Insist(http.MethodPost, "/api/v1/admin/cluster/grow", "", "")
	for _, n := range c.Nodes {
		n.AwaitReady()
	}
}

// Leader waits until all nodes of the first shard vote, and one leads these logs. It returns the
// index of that node. The first node has to run.
func (c *Cluster) Leader(logs ...string) (index int) {
	c.t.Helper()
	Await(c.t, fmt.Sprint("all nodes vote, and one leads ", logs), func() bool {
		var status struct {
			Data struct {
				Nodes []struct {
					Name, Role string
					Leads      []string
				}
			}
		}
		_, reply := c.Nodes[0].Do(http.MethodGet, "/api/v1/status/cluster", "")
		_ = json.Unmarshal([]byte(reply), &status) // A failure shows no voters.
		index = -1
		voters := 0
		for _, member := range status.Data.Nodes {
			if member.Role == "voter" {
				voters++
			}
			if !slices.ContainsFunc(logs, func(log string) bool { return !slices.Contains(member.Leads, log) }) {
				index = slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.Name == member.Name })
			}
		}
		return index >= 0 && voters == c.size
	})
	return index
}
