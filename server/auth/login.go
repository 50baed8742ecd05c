package auth

import (
	"crypto/sha256"
	"net/netip"
)

// defaultUser is the name under which Redis clients send a password alone.
const defaultUser = "default"

// Login identifies the user of a long-lived connection. A token counts as the password of its
// own name and of "default". The rate limit for HTTP requests does not apply.
func (g *Gate) Login(name, password string, from netip.Addr) (*Identity, error) {
	s := g.current.Load()
	if !s.closed() {
		return anybody, nil
	}
	if name == "" && password == "" {
		return nobody, ErrMissing
	}
	if who := s.tokens[sha256.Sum256([]byte(password))]; who != nil && (name == defaultUser || name == who.Name) {
		return who, nil
	}
	return g.basic(s, []byte(name+":"+password), from)
}

// NeedsLogin reports whether there are users, tokens, issuers or users of certificates.
func (g *Gate) NeedsLogin() bool { return g.current.Load().closed() }

// Revision identifies one reading of the configuration. It can be compared.
type Revision struct{ state *state }

// InForce is Revision without a look at the files.
func (g *Gate) InForce() Revision { return Revision{g.current.Load()} }

// Revision reads the files again if they have changed, and returns what is in force.
func (g *Gate) Revision() Revision {
	g.refresh()
	return Revision{g.current.Load()}
}
