package member

// Certificates returns the chain and the CAs of the cluster's port in PEM.
func (m *Member) Certificates() (chain, authorities []byte) { return m.port.Certificates() }
