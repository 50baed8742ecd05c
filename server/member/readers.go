package member

import (
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/query/reads"
)

// Readers returns the nodes of all shards, each of which may serve reads.
func (m *Member) Readers() (all []reads.Node) {
	for _, shard := range m.shards.Newest().Shards {
		if shard.State == placement.Ended {
			continue
		}
		for _, r := range m.replicas(shard.Number) {
			all = append(all, reads.Node{Name: r.Name, Shard: shard.Number, Send: m.shards.Client.To(r.Address)})
		}
	}
	return all
}
