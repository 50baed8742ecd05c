package member

import (
	"context"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/strong"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/replica/join"
)

// BeginTerm begins a period in which this node serves the memory keyspaces. It fails at once
// on a node that does not lead its shard's log of them.
func (m *Member) BeginTerm(ctx context.Context) (*strong.Term, error) {
	if !m.group(join.GroupValues).View().Here {
		return nil, kv.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, barrierMax)
	defer cancel()
	return m.values.BeginTerm(ctx)
}

// Address returns the address of the cluster port, as other nodes dial it.
func (m *Member) Address() string { return m.node.Address() }

// AdvertiseRedis tells the other nodes where clients of Redis Cluster reach this one.
func (m *Member) AdvertiseRedis(address func() string) { m.shards.redis.Store(&address) }

func (m *Member) hintAtRedis(h *cluster.Hints) {
	if address := m.shards.redis.Load(); address != nil {
		h.Redis = (*address)()
	}
}
