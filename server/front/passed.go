package front

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/replica/relay"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/tenant"
)

// passedKey is the user value under which a request that another node has sent has its *passed.
type passedKey struct{}

// passed is what another node says of a request. A request from another shard enters this shard
// as a client's does, but is identified.
type passed struct {
	relay.Caller
	err error // why it cannot be believed
}

// passedOf returns nil for the request of a client.
func passedOf(ctx *fasthttp.RequestCtx) *passed {
	p, _ := ctx.UserValue(passedKey{}).(*passed)
	return p
}

// Passed reports whether another node has sent the request.
func Passed(ctx *fasthttp.RequestCtx) bool { return passedOf(ctx) != nil }

// Gathered reports whether another node has sent a request for itself, and not for a client.
func Gathered(request *fasthttp.RequestCtx) bool {
	p := passedOf(request)
	return p != nil && p.Own
}

// Forwarded reports whether another node of this shard has sent the request.
func Forwarded(ctx *fasthttp.RequestCtx) bool {
	p := passedOf(ctx)
	return p != nil && !p.Relayed
}

// HandlePassed serves a request that another node has sent on: that one has found out who asks.
func (f *Handler) HandlePassed(ctx *fasthttp.RequestCtx) {
	p := new(passed)
	p.Caller, p.err = relay.ReadCaller(&ctx.Request.Header)
	if p.Relayed {
		address, _ := netip.ParseAddrPort(p.Address) // Clients without an IP address count as one.
		ctx.SetRemoteAddr(net.TCPAddrFromAddrPort(address))
	}
	ctx.SetUserValue(passedKey{}, p)
	f.Handle(ctx)
}

// ownPaths are the routes that nodes call for themselves.
var ownPaths = []string{"/api/v1/write", "/api/v1/admin/tsdb/flush", "/kv/docs", "/kv/hot"}

// distrust refuses a request of another node whose headers cannot be believed. It returns nil for all others.
func (a *Access) distrust(ctx *fasthttp.RequestCtx, r *api.Route) *refusal {
	switch p := passedOf(ctx); {
	case p == nil:
		return nil
	case errors.Is(p.err, relay.ErrHops):
		return &refusal{fasthttp.StatusServiceUnavailable, KindUnavailable, p.err.Error()}
	case p.err != nil:
		return a.denyPassed(p.err.Error())
	case p.Own && !slices.Contains(ownPaths, r.Path):
		return a.denyPassed("the request names no user")
	}
	return nil
}

func (a *Access) denyPassed(why string) *refusal {
	return a.deny(deniedPassed, "another node has passed this request on, and "+why)
}

// adopt takes over what the first node of a request found out. It checks that against the route again,
// since a node of an earlier release may have admitted the request to another one.
func (a *Access) adopt(ctx *fasthttp.RequestCtx, p *passed, r *api.Route) *refusal {
	c := &Caller{
		Identity: &auth.Identity{Name: p.User, Scopes: auth.Scope(p.Scopes), Restriction: p.Restriction},
		Name:     p.Tenant,
		Several:  strings.Contains(p.Tenant, tenant.Separator) || p.Every,
	}
	if why := a.attachCaller(ctx, c, r); why != nil {
		return why
	}
	switch scope := ScopeOf(r.Needs); {
	case !p.Own && !c.Identity.May(scope):
		return a.lacks(c.Identity, scope)
	case r.Shared && c.Name != tenant.Default, c.Several && !r.AcrossTenants:
		return a.denyTenant(c.Identity, c.Name)
	}
	if known := a.Tenants.Load(); known != nil {
		c.Tenant, _ = known.Find(c.Name)
	}
	return nil
}

// ForwardedCaller describes the caller of a request to another node.
func ForwardedCaller(ctx *fasthttp.RequestCtx) relay.Caller {
	who := relay.Caller{Tenant: tenant.Default}
	if p := passedOf(ctx); p != nil {
		who.Own = p.Own
		who.Hops = p.Hops
		who.Address = p.Address
		who.Relayed = p.Relayed
	}
	if c := CallerOf(ctx); c != nil {
		who.User = c.Identity.Name
		who.Scopes = uint32(c.Identity.Scopes &^ auth.Keys) // No other node asks for that scope.
		who.Restriction = c.Identity.Restriction
		who.Tenant = c.Name
		who.Every = c.Several && c.Name == tenant.All
	}
	return who
}
