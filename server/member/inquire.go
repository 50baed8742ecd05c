package member

import (
	"context"
	"time"

	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/replica/join"
)

// unrivalledFor is how long logs that the map does not list yet rely on one inquiry.
const unrivalledFor = 10 * time.Second

// Absent asks all nodes whether they reach a shard, or its member with a name. See join.Node.Absent.
func (m *Member) Absent(ctx context.Context, shard placement.Number, name string) error {
	return m.node.Absent(ctx, shard, name)
}

// lease returns this node's lease up to a time. The only node of a shard is its majority also before the election.
func (m *Member) lease(d *directory.Directory, until time.Time) *directory.Lease {
	led := func() bool {
		s := d.Logged().Shard(d.Shard())
		return s == nil || len(s.Nodes) < 2 || m.led()
	}
	return &directory.Lease{Until: until, Now: m.options.Now, Led: led}
}

// gossipers implements join.ShardOptions.Gossip.
func (m *Member) gossipers() (all []join.Gossiper) {
	for _, h := range m.Heard() {
		all = append(all, join.Gossiper{
			Name: h.Name, Address: h.Address, Shard: placement.Number(h.Place.Number()), Silence: m.options.Now().Sub(h.Heard),
		})
	}
	return all
}

// clearance records when an inquiry last found no rival, and under which map.
type clearance struct {
	revision uint64
	at       time.Time
	quiet    time.Time // see join.Node.Unrivalled
}

// unrivalled returns nil unless logs that were reset or restored have to stay out of the map. They do while the
// logs that the map lists have a leader that any node reaches, or may still have their lease.
func (m *Member) unrivalled(ctx context.Context, last *clearance) error {
	logged, newest, now := m.shards.Logged(), m.shards.Newest(), m.options.Now()
	other := func(s *placement.Shard) bool { return s != nil && s.ID != "" && s.ID != m.node.Cluster() }
	switch shard := m.shards.Shard(); {
	case !other(logged.Shard(shard)) || !other(newest.Shard(shard)):
		return nil
	case last.revision == logged.Revision && now.Sub(last.at) < unrivalledFor:
		return nil
	}
	if err := m.node.Unrivalled(ctx, &last.quiet); err != nil {
		return err
	}
	last.revision = logged.Revision
	last.at = m.options.Now()
	return nil
}
