package member

// ClusterID returns the id that all nodes of this cluster have in common.
func (m *Member) ClusterID() string { return m.node.Cluster() }
