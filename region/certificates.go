package region

// Certificates returns the chain and the CAs of the link in PEM. Listen must have succeeded.
func (l *Link) Certificates() (chain, authorities []byte) { return l.port.Certificates() }
