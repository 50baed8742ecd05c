package front

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/listener"
	"github.com/varve-db/varve/server/router"
	"github.com/varve-db/varve/web"
)

// Handler is the listener's handler: everything that is the same for all routes.
type Handler struct {
	Routes atomic.Pointer[router.Table]
	// Stall returns an error while writes would hang. It may be nil, and is set before the first request.
	Stall func() error

	prefixes []string
	log      *slog.Logger
	metrics  *metrics
	access   *Access
	now      func() time.Time

	inFlight atomic.Int64
	stopping atomic.Bool
}

// New returns a Handler that also serves below a prefix. It needs Routes before its first request.
func New(a *Access, prefix string, now func() time.Time, r prometheus.Registerer) *Handler {
	return &Handler{prefixes: router.Prefixes(prefix), log: a.log, metrics: newMetrics(r), access: a, now: now}
}

// InFlight returns the number of requests whose handlers run.
func (f *Handler) InFlight() int64 { return f.inFlight.Load() }

// Stop has each connection end after its next response.
func (f *Handler) Stop() { f.stopping.Store(true) }

// Enter counts other work as a request, for which a stop waits. It fails after Stop.
func (f *Handler) Enter() (leave func(), err error) {
	f.inFlight.Add(1)
	if f.stopping.Load() {
		f.inFlight.Add(-1)
		return nil, errors.New("the node is stopping")
	}
	return func() { f.inFlight.Add(-1) }, nil
}

// ReadOwn serves a GET that the node sends to itself, for a tenant whose reader it has admitted.
func (f *Handler) ReadOwn(ctx *fasthttp.RequestCtx, name string) {
	who := &Caller{Identity: &auth.Identity{Name: "health", Scopes: auth.Read}, Name: name}
	if known := f.access.Tenants.Load(); known != nil {
		who.Tenant, _ = known.Find(name)
	}
	ctx.SetUserValue(callerKey{}, who)
	t := f.Routes.Load()
	if r, _, _ := t.Find(fasthttp.MethodGet, string(ctx.Path())); r == nil {
		t.Fallback(ctx)
	} else if r.Admit == nil || r.Admit(ctx) {
		r.Handle(ctx)
	}
}

// writeBufferBytes is a connection's write buffer: an answer that it holds is one write
// to the network, and most answers to queries of a few series are.
const writeBufferBytes = 64 << 10

// NewServer returns a server whose limits stand between the network and
// handle. Bodies are streams: who reads one bounds it.
func NewServer(c config.HTTP, handle fasthttp.RequestHandler, log *slog.Logger, connections *memory.Holder) *listener.Server {
	return listener.NewServer(&fasthttp.Server{
		Handler:      handle,
		ErrorHandler: failConnection,
		HeaderReceived: func(h *fasthttp.RequestHeader) fasthttp.RequestConfig {
			return fasthttp.RequestConfig{ReadTimeout: BodyTimeout(c, h.ContentLength())}
		},
		Logger:                listener.NewPrinter(log, time.Now),
		Concurrency:           c.ConnectionsMax,
		ReadBufferSize:        int(c.HeaderBytesMax),
		WriteBufferSize:       writeBufferBytes,
		ReadTimeout:           c.ReadHeaderTimeout,
		WriteTimeout:          c.WriteTimeout,
		IdleTimeout:           c.IdleTimeout,
		TCPKeepalive:          true,
		CloseOnShutdown:       true,
		StreamRequestBody:     true,
		NoDefaultServerHeader: true,
		NoDefaultContentType:  true,
		// A form in parts would be written to temporary files unasked.
		DisablePreParseMultipartForm: true,
		SecureErrorLogMessage:        true,
	}, connections)
}

// bodyGrace is what a body may take whatever its size.
const bodyGrace = 30 * time.Second

// BodyTimeout is how long a body of a known size may take: a sender that lets its
// bytes trickle must not hold a connection as long as one with much to say.
func BodyTimeout(c config.HTTP, bytes int) time.Duration {
	if bytes < 0 || c.BodyRateMin == 0 {
		return c.ReadTimeout // of no known size
	}
	seconds := float64(bytes) / float64(c.BodyRateMin)
	if seconds >= c.ReadTimeout.Seconds() {
		return c.ReadTimeout
	}
	return min(c.ReadTimeout, bodyGrace+time.Duration(seconds*float64(time.Second)))
}

// Handle serves one request.
func (f *Handler) Handle(ctx *fasthttp.RequestCtx) {
	start := f.now()
	f.inFlight.Add(1)
	f.metrics.inFlight.Inc()
	name := "none"
	defer func() {
		if cause := recover(); cause != nil {
			f.notePanic(ctx, name, cause)
		}
		f.access.secure(ctx)
		if f.stopping.Load() {
			ctx.SetConnectionClose()
		}
		f.metrics.observe(name, ctx.Response.StatusCode(), f.now().Sub(start))
		f.metrics.inFlight.Dec()
		f.inFlight.Add(-1)
	}()
	f.dispatch(ctx, &name)
}

// dispatch finds the route and serves it. The name is set before a handler runs.
func (f *Handler) dispatch(ctx *fasthttp.RequestCtx, name *string) {
	t := f.Routes.Load()
	path := string(ctx.URI().PathOriginal())
	stripped := web.RoutePath(ctx, router.StripPrefix(path, f.prefixes))
	if stripped == "" { // the prefix itself: its page has relative links
		ctx.Response.Header.Set("Location", path[strings.LastIndexByte(path, '/')+1:]+"/")
		ctx.SetStatusCode(fasthttp.StatusFound)
		return
	}
	if stripped != path {
		ctx.URI().SetPath(stripped)
	}
	method := string(ctx.Method())
	r, values, allowed := t.Find(method, stripped)
	switch {
	case r != nil:
		*name = r.Path
	case len(allowed) > 0 && method == fasthttp.MethodOptions:
		ctx.Response.Header.Set("Allow", strings.Join(allowed, ", "))
		ctx.SetStatusCode(fasthttp.StatusNoContent)
		return
	case len(allowed) > 0:
		wrongMethod(ctx, strings.Join(allowed, ", "))
		return
	case f.elsewhere(ctx, t, method, path):
		return
	default:
		t.Fallback(ctx)
		return
	}
	if method != fasthttp.MethodOptions && r.Needs == api.Admin {
		defer f.access.audit(ctx, r)
	}
	if why := f.access.distrust(ctx, r); why != nil {
		refuse(ctx, r, why)
		return
	}
	users := f.access.Gate.InForce()
	if method != fasthttp.MethodOptions { // browsers ask what they may without credentials
		if why := f.access.admit(ctx, r); why != nil {
			f.access.Refused.denied(ctx, r, why)
			refuse(ctx, r, why)
			return
		}
	}
	if api.Changes(ctx, r) && ctx.UserValue(passedKey{}) == nil && crossSite(ctx) {
		refuse(ctx, r, f.access.deny(deniedSite, otherSite))
		return
	}
	for _, v := range values {
		ctx.SetUserValue(v.Name, v.Value)
	}
	if f.refuseStalled(ctx, r) {
		return
	}
	if r.BodyBytesMax > 0 && !readBody(ctx, r) {
		return
	}
	defer strict.UnwarnRefusal(ctx)
	if err := api.Understand(ctx, r); err != nil {
		refuse(ctx, r, &refusal{fasthttp.StatusBadRequest, KindBadData, err.Error()})
		return
	}
	warnings := string(ctx.Response.Header.Peek(strict.WarningHeader))
	if r.Admit == nil || r.Admit(ctx) {
		f.access.handleWhilePermitted(ctx, r, users)
	}
	repeatWarnings(ctx, warnings)
}

// repeatWarnings follows a handler. The response may be that of another node, which has not seen the ignored parts.
func repeatWarnings(ctx *fasthttp.RequestCtx, warnings string) {
	if warnings == "" {
		return
	}
	for warning := range strings.SplitSeq(warnings, "; ") {
		strict.Warn(&ctx.Response.Header, warning)
	}
}

// refuseStalled responds 503 to a write that would hang, and reports whether it has.
func (f *Handler) refuseStalled(ctx *fasthttp.RequestCtx, r *api.Route) bool {
	if f.Stall == nil || r.Needs&api.Write == 0 {
		return false
	}
	err := f.Stall()
	// The Alertmanager takes alerts and silences into memory, and notifies from there.
	if err == nil || !api.Changes(ctx, r) || strings.HasPrefix(r.Path, "/alertmanager/") {
		return false
	}
	refuse(ctx, r, &refusal{fasthttp.StatusServiceUnavailable, KindUnavailable, err.Error()})
	return true
}

// elsewhere sends a request on whose path is that of a route but for slashes too
// many, as addresses have that end in one and get a path: a sender of samples would
// drop them when told that there is no such path.
func (f *Handler) elsewhere(ctx *fasthttp.RequestCtx, t *router.Table, method, path string) bool {
	clean := path
	for strings.Contains(clean, "//") {
		clean = strings.ReplaceAll(clean, "//", "/")
	}
	if clean == path {
		return false
	}
	if r, _, _ := t.Find(method, router.StripPrefix(clean, f.prefixes)); r == nil {
		return false
	}
	if query := ctx.URI().QueryString(); len(query) > 0 {
		clean += "?" + string(query)
	}
	ctx.Response.Header.Set("Location", clean)
	ctx.SetStatusCode(fasthttp.StatusTemporaryRedirect)
	return true
}

func (f *Handler) notePanic(ctx *fasthttp.RequestCtx, route string, cause any) {
	f.metrics.panics.Inc()
	f.log.Error("handler panicked", "route", route, "cause", fmt.Sprint(cause), "stack", string(debug.Stack()))
	ctx.Response.Reset()
	ctx.SetConnectionClose()
	FailAPI(ctx, KindInternal, "internal error: the request made a handler fail, the log has the details")
}

// readBody replaces the body's stream by its bytes, for handlers of forms. It
// answers and returns false when there are more than the route takes or none to be had.
func readBody(ctx *fasthttp.RequestCtx, r *api.Route) bool {
	limit := r.BodyBytesMax
	if ctx.Request.Header.ContentLength() > limit {
		refuse(ctx, r, tooLarge(uint64(limit)))
		return false
	}
	stream := ctx.RequestBodyStream()
	if stream == nil {
		return true
	}
	body, err := io.ReadAll(io.LimitReader(stream, int64(limit)+1))
	switch {
	case err != nil:
		ctx.SetConnectionClose()
		failRequest(ctx, err)
		return false
	case len(body) > limit:
		refuse(ctx, r, tooLarge(uint64(limit)))
		return false
	}
	ctx.Request.SetBodyRaw(body)
	return true
}

func setSecurityHeaders(ctx *fasthttp.RequestCtx) {
	ctx.Response.Header.Set("X-Content-Type-Options", "nosniff")
	ctx.Response.Header.Set("X-Frame-Options", "DENY")
	ctx.Response.Header.Set("Referrer-Policy", "no-referrer")
}
