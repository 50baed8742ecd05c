package member

import (
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/feature"
	"github.com/varve-db/varve/query/reads"
)

// Readers returns the nodes of all shards, each of which may serve reads.
func (m *Member) Readers() (all []reads.Node) {
	older := map[string]bool{}
	for _, h := range m.Heard() {
		older[h.Name] = h.Level < feature.Scale.Level() // The first release with this level records reads.
	}
	for _, shard := range m.shards.Newest().Shards {
		if shard.State == placement.Ended {
			continue
		}
		for _, r := range m.replicas(shard.Number) {
			all = append(all, reads.Node{Name: r.Name, Shard: shard.Number, Older: older[r.Name], Send: m.shards.Client.To(r.Address)})
		}
	}
	return all
}
