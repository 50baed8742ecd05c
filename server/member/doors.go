package member

import "net"

// Door returns the connections of a protocol that other nodes open to this one, through the
// Dial of a Group.
func (m *Member) Door(protocol string) net.Listener { return m.port.Accept(protocol) }
