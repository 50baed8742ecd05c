package member

import (
	"context"
	"maps"
	"net"
	"slices"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/replica/relay"
)

// Door returns the connections of a protocol that other nodes open to this one, through the
// Dial of a Group.
func (m *Member) Door(protocol string) net.Listener { return m.port.Accept(protocol) }

// Dial connects to the doors of other nodes.
func (m *Member) Dial() relay.Dial { return m.port.Dial }

// Gather sends a GET of this node's own to all other nodes. It returns their answers by name,
// with nil for those that gave none before ctx ended.
func (m *Member) Gather(ctx context.Context, uri string) map[string][]byte {
	addresses := map[string]string{}
	for _, node := range m.Status().Nodes {
		if node.Name != m.name {
			addresses[node.Name] = node.Address
		}
	}
	for _, shard := range m.shards.Newest().Shards {
		if shard.Number == m.shards.Shard() || shard.State == placement.Ended {
			continue
		}
		for _, node := range shard.Nodes {
			addresses[node.Name] = node.Address
		}
	}
	get := func(ctx context.Context, name string) ([]byte, error) { return m.Dial().Get(ctx, addresses[name], uri) }
	answers := map[string][]byte{}
	for _, one := range call.Each(ctx, slices.Collect(maps.Keys(addresses)), get) {
		answers[one.From] = one.Reply
	}
	return answers
}
