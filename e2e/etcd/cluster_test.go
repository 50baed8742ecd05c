package etcd

import (
	"context"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// TestClusterServesTheClient has Go's client learn the members, and use its recipes at all of them.
// The package storm tests the calls through failures.
func TestClusterServesTheClient(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	recipes(t, nodes...)
	c := connect(t, nodes[0])
	await(t, "the client has learned all endpoints", func(ctx context.Context) bool {
		return c.Sync(ctx) == nil && len(c.Endpoints()) == len(nodes)
	})
	leader(t, c, nodes)
}

func leader(t *testing.T, c *clientv3.Client, nodes []*server) (found *server) {
	await(t, "a node leads", func(ctx context.Context) bool {
		for _, n := range nodes {
			if s, err := c.Status(ctx, n.address); err == nil && s.Leader == s.Header.GetMemberId() {
				found = n
			}
		}
		return found != nil
	})
	return found
}
