package server

import (
	"bytes"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"sync"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/port"
)

// The node that a client has reached checks the client's rights again before it delivers what a request has waited for.
// A node to which it has passed the request knows no credentials, and checks nothing.

// permitStream returns a check that fails once the web configuration no longer lets the caller
// of a request read keys. A reader of a topic's group also has to keep the scope write.
func (a *access) permitStream(ctx *fasthttp.RequestCtx) func() error {
	if ctx.UserValue(passedKey{}) != nil {
		return func() error { return nil }
	}
	credentials, conn := bytes.Clone(ctx.Request.Header.Peek(fasthttp.HeaderAuthorization)), ctx.Conn()
	consumes := ctx.UserValue("group") != nil
	var mu sync.Mutex
	var checked auth.Revision
	var lost error
	return func() error {
		mu.Lock()
		defer mu.Unlock()
		if present := a.gate.Revision(); present != checked && lost == nil {
			checked = present
			who, err := port.Admit(a.reidentify(credentials, conn))
			if lost = err; lost == nil {
				lost = lostScope(who, consumes)
			}
		}
		return lost
	}
}

// handleWhilePermitted calls the handler of a route. It refuses a read whose caller has lost a right meanwhile.
// A write keeps its response, since the caller has to learn the outcome.
func (a *access) handleWhilePermitted(ctx *fasthttp.RequestCtx, r *door.Route, admitted auth.Revision) {
	r.Handle(ctx)
	if r.Needs != door.Read && !r.Consumes || ctx.IsOptions() || ctx.UserValue(passedKey{}) != nil || a.gate.InForce() == admitted {
		return
	}
	who, err := a.reidentify(ctx.Request.Header.Peek(fasthttp.HeaderAuthorization), ctx.Conn())
	var lost error
	if err == nil {
		lost = errors.Join(lostScope(who, r.Consumes), lostTenant(who, callerOf(ctx)))
	}
	if err == nil && lost == nil {
		return
	}
	ctx.Response.Reset() // It closes a stream of the body.
	ctx.SetConnectionClose()
	if err != nil {
		refuse(ctx, r, a.challenge(ctx, err))
	} else {
		refuse(ctx, r, a.deny(deniedScope, lost.Error()))
	}
}

// reidentify is identify for a request that has been admitted.
func (a *access) reidentify(authorization []byte, conn net.Conn) (*auth.Identity, error) {
	who, err := a.gate.Reidentify(authorization, addressOf(conn))
	if secure, ok := conn.(interface{ ConnectionState() tls.ConnectionState }); ok && errors.Is(err, auth.ErrMissing) {
		return a.gate.Certified(secure.ConnectionState().VerifiedChains)
	}
	return who, err
}

func lostScope(who *auth.Identity, consumes bool) error {
	switch {
	case !who.May(auth.Read):
		return errors.New(who.Name + " has lost the scope read")
	case consumes && !who.May(auth.Write):
		return errors.New(who.Name + " has lost the scope write")
	}
	return nil
}

// lostTenant cannot tell which of several tenants a response covers, so it asks for all that the caller had.
func lostTenant(who *auth.Identity, c *caller) error {
	if who.Tenants == nil || c == nil {
		return nil
	}
	needed := []string{c.name}
	if c.several {
		needed = c.identity.Tenants
	}
	if needed == nil || slices.ContainsFunc(needed, func(name string) bool { return !slices.Contains(who.Tenants, name) }) {
		return errors.New(who.Name + " has lost a tenant of this request")
	}
	return nil
}
