package membertest

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/server/member"
)

// ErrNoSpare means that a node cannot become part of a new shard.
var ErrNoSpare = errors.New("the node is no spare for this shard")

// Form lists spares as a new shard, which becomes active by itself and has no slots. Number is the next
// one, or that of a shard that has ended. The member has to lead the first shard.
func Form(ctx context.Context, m *member.Member, number placement.Number, names []string) error {
	nodes, err := sparesNamed(m.Spares(), number, names)
	if err != nil {
		return err
	}
	_, err = m.Shards().Change(ctx, func(next *placement.Map) error {
		m.Describe(next)
		return addShard(next, placement.Shard{Number: number, State: placement.Forming, Nodes: nodes})
	})
	return err
}

func sparesNamed(spares []cluster.Member, number placement.Number, names []string) (nodes []placement.Node, err error) {
	if len(names) == 0 {
		return nil, errors.New("no node is named")
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		i := slices.IndexFunc(spares, func(s cluster.Member) bool { return s.Name == name })
		if i < 0 || spares[i].Place.For != 0 && spares[i].Place.For != uint16(number) {
			return nil, fmt.Errorf("%w: %s", ErrNoSpare, name)
		}
		nodes = append(nodes, placement.Node{Name: name, Address: spares[i].Address, Zone: spares[i].Place.Zone})
	}
	return nodes, nil
}

func addShard(m *placement.Map, s placement.Shard) error {
	for _, n := range s.Nodes {
		if other := m.ShardOf(n.Name); other != nil {
			return fmt.Errorf("%w: %s is in shard %d", ErrNoSpare, n.Name, other.Number)
		}
	}
	switch old := m.Shard(s.Number); {
	case int(s.Number) == len(m.Shards)+1:
		m.Shards = append(m.Shards, s)
	case old == nil:
		return fmt.Errorf("the next shard has the number %d", len(m.Shards)+1)
	case old.State != placement.Ended:
		return fmt.Errorf("it is %s", old.State)
	default:
		s.Retired = old.Retired
		if old.ID != "" {
			s.Retired = append(s.Retired, old.ID)
		}
		*old = s
	}
	return nil
}
