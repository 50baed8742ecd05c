package server

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/cluster/wire/wiretest"
	"github.com/varve-db/varve/server/config"
)

// innerNetwork has the port between nodes in memory, and listeners for clients on the machine.
type innerNetwork struct{ wire.Network }

func (n innerNetwork) Listen(ctx context.Context, address string) (net.Listener, error) {
	if strings.HasSuffix(address, ":0") {
		return wire.TCP{}.Listen(ctx, address)
	}
	return n.Network.Listen(ctx, address)
}

// cuttableCluster is a cluster whose nodes can be cut off, and restarted with other settings.
type cuttableCluster struct {
	*clusterNodes
	network *wiretest.Network
}

func innerHost(i int) string { return fmt.Sprint("127.0.0.", i+1) }

func startCuttableCluster(t *testing.T, change func(name string, c *config.Config)) *cuttableCluster {
	t.Helper()
	network := wiretest.New(1)
	return &cuttableCluster{network: network, clusterNodes: startCluster(t, func(name string, c *config.Config, o *Options) {
		host := innerHost(int(name[0] - 'a'))
		c.Cluster.Join = "127.0.0.1:7481,127.0.0.2:7481,127.0.0.3:7481"
		c.Cluster.Listen = host + ":7481"
		c.Cluster.Address = c.Cluster.Listen
		o.Network = innerNetwork{network.Host(name, host)}
		change(name, c)
	})}
}

// cut separates a node from the others, or joins it again.
func (c *cuttableCluster) cut(node int, on bool) {
	for other := range c.nodes {
		if other != node {
			c.network.Cut(innerHost(node), innerHost(other), on)
			c.network.Cut(innerHost(other), innerHost(node), on)
		}
	}
}

// restart does not wait until the node is ready.
func (c *cuttableCluster) restart(node int, change func(*config.Config)) *testNode {
	c.t.Helper()
	before := c.nodes[node]
	if err := before.Close(); err != nil {
		c.t.Fatal(err)
	}
	c.nodes[node] = openNode(c.t, func(settings *config.Config, o *Options) {
		*settings = before.Config()
		o.Now = before.options.Now
		o.Network = before.options.Network
		change(settings)
	}, nil).serve()
	return c.nodes[node]
}

// settled waits until all three nodes vote.
func (c *cuttableCluster) settled() {
	c.t.Helper()
	for _, n := range c.nodes {
		eventually(c.t, "three voters", func() string {
			if a := n.get("/api/v1/status/cluster"); strings.Count(a.body, `"role":"voter"`) != 3 || strings.Count(a.body, `"state":"up"`) != 3 {
				return a.body
			}
			return ""
		})
	}
}
