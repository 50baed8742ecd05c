package member

import (
	"context"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
)

// Roster returns how the nodes of this shard stand, if this node leads it.
func (m *Member) Roster() []placement.Presence { return m.node.Roster() }

// yieldToSuccessor has this node leave the lead to others while the map says that it is being replaced.
func (m *Member) yieldToSuccessor(ctx context.Context) error {
	var withdraw func()
	for {
		changed := m.shards.Changed()
		switch leaves := m.shards.Newest().Shard(m.shards.Shard()).Replacement().Leaves(m.name); {
		case leaves && withdraw == nil:
			withdraw = m.Abstain("it is being replaced")
		case !leaves && withdraw != nil:
			withdraw()
			withdraw = nil
		}
		if !sleep.On(ctx, changed) {
			return nil
		}
	}
}
