package cluster

// Gossips returns with how many nodes the gossip goes on, this one among them.
func (m *Members) Gossips() int { return m.gossip.NumMembers() }

// SetRaftID changes what this node tells the others about itself.
func (m *Members) SetRaftID(id uint64) error { return m.tell(func(a *about) { a.RaftID = id }) }
