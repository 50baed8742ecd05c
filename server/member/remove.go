package member

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/varve-db/varve/cluster"
)

// Why a node is not removed.
var (
	ErrNoNode = errors.New("the cluster has no node of this name")
	ErrAlive  = errors.New("the node is alive, or it is not known yet that it is not: stop it first")
)

// Remove makes a node that does not come back no member any more, so that the others stop
// to count its vote and to keep their logs for it. With keepVoters all other voters go on
// voting, also an even number of them.
func (m *Member) Remove(ctx context.Context, name string, keepVoters bool) error {
	s := m.Status()
	same := func(n NodeStatus) bool { return n.Name == name }
	if listed := m.node.Map().ShardOf(name); listed != nil && listed.Number != m.node.Shard() {
		return fmt.Errorf("remove %q: %w in shard %d: ask a node of shard %d", name, ErrNoNode, m.node.Shard(), listed.Number)
	}
	if !slices.ContainsFunc(s.Nodes, same) || s.Waiting != "" {
		return fmt.Errorf("remove %q: %w", name, ErrNoNode)
	}
	if slices.ContainsFunc(s.Nodes, func(n NodeStatus) bool {
		return same(n) && (n.Self || n.State == cluster.Up.String() || n.State == stateUnknown)
	}) {
		return fmt.Errorf("remove %q: %w", name, ErrAlive)
	}
	return m.node.Remove(ctx, name, keepVoters)
}
