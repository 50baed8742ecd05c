package auth

import (
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
)

// IDTokenHeader carries the ID token that Grafana forwards beside a user's access token.
const IDTokenHeader = "X-Id-Token"

// Request has all that can tell who sends an HTTP request.
type Request struct {
	Authorization, IDToken []byte
	Conn                   net.Conn
	From                   netip.Addr
}

// IdentifyRequest tries the Authorization header, or without one the client's certificate, and then the ID token.
func (g *Gate) IdentifyRequest(r Request) (*Identity, error) {
	who, err := g.Identify(r.Authorization, r.From)
	if err != nil {
		return g.fallBack(r, err, false)
	}
	return who, nil
}

// ReidentifyRequest is IdentifyRequest for a request that has been admitted before, so the rate limit does not apply.
func (g *Gate) ReidentifyRequest(r Request) (*Identity, error) {
	who, err := g.identify(g.current.Load(), r.Authorization, r.From, true)
	if err != nil {
		return g.fallBack(r, err, true)
	}
	return who, nil
}

// fallBack tries what a request has beside the Authorization header, which has failed with err.
func (g *Gate) fallBack(r Request, err error, admitted bool) (*Identity, error) {
	who := nobody
	if secure, ok := r.Conn.(interface{ ConnectionState() tls.ConnectionState }); ok && errors.Is(err, ErrMissing) {
		who, err = g.Certified(secure.ConnectionState().VerifiedChains)
	}
	// An access token may be opaque, be meant for another audience, or lack the user's groups.
	refused := errors.Is(err, ErrMissing) || errors.Is(err, ErrWrong) || errors.Is(err, ErrNoRole)
	if s := g.current.Load(); refused && len(r.IDToken) > 0 && len(s.providers) > 0 {
		return s.identifyJWT(r.IDToken, admitted)
	}
	return who, err
}
