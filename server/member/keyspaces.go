package member

import (
	"context"
	"net"

	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/strong"
	"github.com/varve-db/varve/kv"
)

// protocolRelay names the connections of Redis clients that another node relays.
const protocolRelay = "varve-resp"

// BeginTerm begins a period in which this node serves the memory keyspaces. It fails at once
// on a node that does not lead them.
func (m *Member) BeginTerm(ctx context.Context) (*strong.Term, error) {
	if !m.Leads(join.GroupValues) {
		return nil, kv.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, barrierMax)
	defer cancel()
	return m.values.BeginTerm(ctx)
}

// KeyspacesLeader returns the address of the other node that leads the keyspaces. It is empty
// if this node leads, or none.
func (m *Member) KeyspacesLeader() string { return m.Keyspaces().View().Address }

// DialRelay connects to the Relays of another node.
func (m *Member) DialRelay(ctx context.Context, address string) (net.Conn, error) {
	return m.port.Dial(ctx, address, protocolRelay)
}

// Relays returns the connections that other nodes relay to this one.
func (m *Member) Relays() net.Listener { return m.port.Accept(protocolRelay) }
