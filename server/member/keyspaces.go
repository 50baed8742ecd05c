package member

import (
	"context"

	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/strong"
	"github.com/varve-db/varve/kv"
)

// BeginTerm begins a period in which this node serves the memory keyspaces. It fails at once
// on a node that does not lead them.
func (m *Member) BeginTerm(ctx context.Context) (*strong.Term, error) {
	if !m.Keyspaces().View().Here {
		return nil, kv.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, barrierMax)
	defer cancel()
	return m.values.BeginTerm(ctx)
}

// KeyspacesLeader returns the address of the other node that leads the keyspaces. It is empty
// if this node leads, or none.
func (m *Member) KeyspacesLeader() string { return m.group(join.GroupValues).View().Address }
