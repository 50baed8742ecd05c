package front

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/replica/relay"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/series/restrict"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/listener"
	"github.com/varve-db/varve/tenant"
)

// TenantHeader names the tenant of a request, as Mimir, Loki and Grafana send it.
const TenantHeader = relay.HeaderTenant

// thanosTenantHeader stands in for it at the path of Thanos's receiver.
const thanosTenantHeader = "THANOS-TENANT"

// Access finds out who sends a request, and for which tenant, before its handler
// runs.
type Access struct {
	Gate       *auth.Gate
	protection Protection
	log        *slog.Logger
	denied     *prometheus.CounterVec
	Refused    *RefusedSenders
	// Tenants is nil while the store is not open.
	Tenants atomic.Pointer[tenant.Registry]
}

// NewAccess returns an Access that knows no tenants yet.
func NewAccess(gate *auth.Gate, p Protection, log *slog.Logger, now func() time.Time, r prometheus.Registerer) *Access {
	denied := metric.In(r, "varve_server_").CounterVec("denied_requests_total",
		"Requests refused with 401, 403, 413 or 503 because of who sent them, by reason.", "reason")
	return &Access{Gate: gate, protection: p, log: log, denied: denied, Refused: &RefusedSenders{now: now}}
}

// Caller is what handlers can know of the sender of a request.
type Caller struct {
	Identity *auth.Identity
	Name     string         // of the tenant
	Tenant   *tenant.Tenant // nil: nothing was ever stored for it
	Several  bool           // Name stands for several tenants; see across.go
}

// callerKey is the user value under which a request has its caller.
type callerKey struct{}

// CallerOf returns the caller of a request, or of a context made from one; nil
// where there is none.
func CallerOf(ctx context.Context) *Caller {
	c, _ := ctx.Value(callerKey{}).(*Caller)
	return c
}

// MayRead reports whether the caller of a write may see stored values in its answer.
func MayRead(ctx *fasthttp.RequestCtx) bool {
	c := CallerOf(ctx)
	return c != nil && c.Identity.May(auth.Read)
}

// TenantOf returns the number of the tenant that a request is about; tenant.None
// when nothing was ever stored for it.
func TenantOf(ctx *fasthttp.RequestCtx) series.TenantID {
	switch c := CallerOf(ctx); {
	case c == nil:
		return series.DefaultTenant
	case c.Tenant == nil:
		return tenant.None
	default:
		return c.Tenant.ID
	}
}

// Why requests are denied, as the metric says it.
const (
	deniedMissing   = "no_credentials"
	deniedWrong     = "wrong_credentials"
	deniedBusy      = "too_many_attempts"
	deniedScope     = "scope"
	deniedTenant    = "tenant"
	deniedSize      = "request_bytes"
	deniedSite      = "other_site"
	deniedPassed    = "other_node"
	deniedRole      = "no_role"
	deniedIssuer    = "issuer_unavailable"
	deniedProtected = "protected_mode"
)

// admit returns nil if a request may pass to its route, or how it is refused. A
// route without a scope is for administrators.
func (a *Access) admit(ctx *fasthttp.RequestCtx, r *api.Route) *refusal {
	scope := ScopeOf(r.Needs)
	if scope == auth.Public {
		return nil
	}
	if p := passedOf(ctx); p != nil {
		return a.adopt(ctx, p, r)
	}
	who, err := a.Gate.IdentifyRequest(credentialsOf(ctx))
	if err != nil {
		return a.challenge(ctx, err)
	}
	switch {
	case a.protects(ctx.Conn().RemoteAddr(), ctx.Request.Header.Host()):
		if !a.protection.openToStrangers(r) {
			return a.deny(deniedProtected, ProtectedMessage)
		}
		who = stranger
	case r.OpenToLogins:
	case !who.May(scope):
		return a.lacks(who, scope)
	case r.Consumes && !who.May(auth.Read):
		return a.lacks(who, auth.Read)
	}
	c := &Caller{Identity: who}
	if why := a.attachCaller(ctx, c, r); why != nil {
		return why
	}
	if why := a.admitTenant(ctx, c, r); why != nil {
		return why
	}
	// This comes last, because the scope would not help a caller whom a restriction or its tenant keeps out.
	if ofKeys(r) && !who.May(auth.Keys) {
		return a.lacks(who, auth.Keys)
	}
	if scope == auth.Write {
		return a.tooLarge(ctx, c.Name)
	}
	if scope == auth.Read && c.Tenant != nil {
		c.Tenant.Usage.Queries.Add(1)
	}
	return nil
}

// admitTenant gives a caller the tenant of its request, or refuses it.
func (a *Access) admitTenant(ctx *fasthttp.RequestCtx, c *Caller, r *api.Route) *refusal {
	allowed := c.Identity.Tenants
	header := ctx.Request.Header.PeekAll(TenantHeader)
	if len(header) == 0 && r.Path == ingest.ThanosPath {
		header = ctx.Request.Header.PeekAll(thanosTenantHeader)
	}
	switch {
	case len(header) > 1:
		return &refusal{fasthttp.StatusBadRequest, KindBadData, "several " + TenantHeader + " headers: name one tenant"}
	case len(header) == 1 && len(header[0]) > 0:
		c.Name = string(header[0])
	case len(allowed) == 1:
		c.Name = allowed[0]
	case r.OpenToLogins && allowed != nil && !slices.Contains(allowed, tenant.Default): // A browser names no tenant for a page.
		c.Name = allowed[0]
	default:
		c.Name = tenant.Default
	}
	if a.namesSeveral(c) {
		return a.admitSeveral(c, r)
	}
	if err := tenant.CheckName(c.Name); err != nil {
		return &refusal{fasthttp.StatusBadRequest, KindBadData, err.Error()}
	}
	switch {
	case allowed != nil && !slices.Contains(allowed, c.Name):
		return a.denyTenant(c.Identity, c.Name)
	case r.Shared && c.Name != tenant.Default:
		return a.deny(deniedTenant, "this endpoint covers the whole node, so it is open only to the tenant "+tenant.Default)
	}
	if known := a.Tenants.Load(); known != nil {
		c.Tenant, _ = known.Find(c.Name)
	}
	return nil
}

// attachCaller gives a request its caller and the caller's restriction. It refuses a restricted caller unless the route is open to it.
func (a *Access) attachCaller(ctx *fasthttp.RequestCtx, c *Caller, r *api.Route) *refusal {
	if restriction := c.Identity.Restriction; restriction != nil {
		if !r.OpenToRestricted {
			ctx.Response.Header.Set(restrict.ClosedHeader, "true")
			return a.deny(deniedScope, c.Identity.Name+" is restricted by match or labels, and "+r.Path+" is closed to such callers")
		}
		ctx.SetUserValue(restrict.Key{}, restriction)
	}
	ctx.SetUserValue(callerKey{}, c)
	return nil
}

// ScopeOf returns the scope that gives some rights.
func ScopeOf(needs api.Rights) auth.Scope {
	switch needs {
	case api.Public:
		return auth.Public
	case api.Read:
		return auth.Read
	case api.Write:
		return auth.Write
	}
	return auth.Admin
}

// credentialsOf is valid until the request's handler returns.
func credentialsOf(ctx *fasthttp.RequestCtx) auth.Request {
	h := &ctx.Request.Header
	return auth.Request{
		Authorization: h.Peek(fasthttp.HeaderAuthorization), IDToken: h.Peek(auth.IDTokenHeader),
		Conn: ctx.Conn(), From: listener.AddrPort(ctx.Conn().RemoteAddr()).Addr(),
	}
}

// tooLarge refuses a write whose body is larger than its tenant may send. One that
// does not say its size is held to the limit of all.
func (a *Access) tooLarge(ctx *fasthttp.RequestCtx, name string) *refusal {
	known := a.Tenants.Load()
	if known == nil {
		return nil
	}
	limit := known.LimitsOf(name).RequestBytesMax
	if size := ctx.Request.Header.ContentLength(); limit == 0 || size < 0 || uint64(size) <= limit {
		return nil
	}
	a.denied.WithLabelValues(deniedSize).Inc()
	return tooLarge(limit)
}

// challenge refuses a request whose credentials do not do.
func (a *Access) challenge(ctx *fasthttp.RequestCtx, err error) *refusal {
	switch {
	case errors.Is(err, auth.ErrNoRole):
		return a.deny(deniedRole, err.Error())
	case errors.Is(err, auth.ErrIssuer): // Senders would drop their samples after 401.
		a.denied.WithLabelValues(deniedIssuer).Inc()
		return &refusal{fasthttp.StatusServiceUnavailable, KindUnavailable, err.Error()}
	case errors.Is(err, auth.ErrBusy):
		a.denied.WithLabelValues(deniedBusy).Inc()
		return &refusal{fasthttp.StatusServiceUnavailable, KindUnavailable, err.Error()}
	}
	reason := deniedWrong
	if errors.Is(err, auth.ErrMissing) {
		reason = deniedMissing
	}
	a.denied.WithLabelValues(reason).Inc()
	for _, c := range a.Gate.Challenges() {
		ctx.Response.Header.Add(fasthttp.HeaderWWWAuthenticate, c)
	}
	return &refusal{fasthttp.StatusUnauthorized, kindUnauthorized, err.Error()}
}

func (a *Access) lacks(who *auth.Identity, scope auth.Scope) *refusal {
	return a.deny(deniedScope, "this needs the scope "+scope.String()+", which "+who.Name+" does not have")
}

func (a *Access) denyTenant(who *auth.Identity, name string) *refusal {
	return a.deny(deniedTenant, who.Name+" may not name the tenant "+name+" (header "+TenantHeader+")")
}

func (a *Access) deny(reason, message string) *refusal {
	a.denied.WithLabelValues(reason).Inc()
	return &refusal{fasthttp.StatusForbidden, kindForbidden, message}
}

// audit notes a call to a route for administrators, whatever came of it.
func (a *Access) audit(ctx *fasthttp.RequestCtx, r *api.Route) {
	user, name := "", ""
	if c := CallerOf(ctx); c != nil {
		user, name = c.Identity.Name, c.Name
	}
	a.log.Info("admin call", "user", user, "tenant", name, "remote", ctx.RemoteAddr().String(),
		"method", string(ctx.Method()), "route", r.Path, "path", string(ctx.URI().PathOriginal()), "status", ctx.Response.StatusCode())
}

// secure sets the headers that keep browsers from misusing an answer, unless its
// handler has. The web configuration has the last word.
func (a *Access) secure(ctx *fasthttp.RequestCtx) {
	h := &ctx.Response.Header
	setSecurityHeaders(ctx)
	if len(h.Peek(fasthttp.HeaderContentSecurityPolicy)) == 0 && strings.HasPrefix(string(h.ContentType()), "text/html") {
		h.Set(fasthttp.HeaderContentSecurityPolicy, "default-src 'self'; frame-ancestors 'none'; base-uri 'none'; object-src 'none'")
	}
	if ctx.IsTLS() && ctx.UserValue(passedKey{}) == nil { // The port between nodes says nothing of the client's.
		h.Set(fasthttp.HeaderStrictTransportSecurity, "max-age=31536000")
	}
	protectTag(h)
	for name, value := range a.Gate.Headers() {
		if value == "" {
			h.Del(name)
		} else {
			h.Set(name, value)
		}
	}
}

// protectTag forbids a proxy to compress a response that has an entity tag. Envoy would
// remove the tag, and the client could not send If-Match.
func protectTag(h *fasthttp.ResponseHeader) {
	const directive = "no-transform"
	if len(h.Peek(fasthttp.HeaderETag)) == 0 {
		return
	}
	switch present := h.Peek(fasthttp.HeaderCacheControl); {
	case len(present) == 0:
		h.Set(fasthttp.HeaderCacheControl, directive)
	case !bytes.Contains(present, []byte(directive)): // A response from another node has it already.
		h.Set(fasthttp.HeaderCacheControl, string(present)+", "+directive)
	}
}

// Writer returns the number of the tenant for whom a request writes. A new tenant
// gets one; where it cannot have any it is tenant.None, and Append tells why.
func (a *Access) Writer(ctx *fasthttp.RequestCtx) series.TenantID {
	c, known := CallerOf(ctx), a.Tenants.Load()
	if c != nil && c.Tenant == nil && known != nil {
		if t, err := known.Register(c.Name); err == nil {
			c.Tenant = t
		}
	}
	return TenantOf(ctx)
}
