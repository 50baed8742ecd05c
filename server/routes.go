package server

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/valyala/fasthttp"
	"github.com/valyala/fasthttp/fasthttpadaptor"
	"github.com/valyala/fasthttp/pprofhandler"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/web"
)

var apiPaths = []string{
	"/api/", "/alertmanager/", "/kv/", "/write", "/influx/", "/query", "/federate", "/otlp/", "/opentelemetry/", "/v1/",
}

// These kinds of routes are pages, or are those of Prometheus, Alertmanager and Go.
var (
	foreignProbe   = api.Route{Needs: api.Public, Runs: api.Here, Foreign: true}
	foreignPage    = api.Route{Needs: api.Read, Runs: api.Here, Foreign: true}
	webPage        = api.Route{Needs: api.Read, Runs: api.Here, Foreign: true, Reword: web.Refuse}
	foreignMetrics = api.Route{Needs: api.Read, Runs: api.Here, Shared: true, Foreign: true}
	foreignAdmin   = api.Route{Needs: api.Admin, Runs: api.Here, Shared: true, BodyBytesMax: api.Bodyless, Foreign: true}
)

const pprofPath = "/debug/pprof/"

// ownRoutes are the routes that the node serves from its first moment to its last.
func (n *Node) ownRoutes() []api.Route {
	c := n.Config()
	metricsHandler := fasthttpadaptor.NewFastHTTPHandler(promhttp.InstrumentMetricHandler(
		n.registry, promhttp.HandlerFor(n.registry, promhttp.HandlerOpts{EnableOpenMetrics: true, MaxRequestsInFlight: 8})))
	routes := append(n.alertmanagerProbes(),
		foreignProbe.On("GET", "/-/healthy", n.health.healthy),
		foreignProbe.On("GET", "/-/ready", n.health.readiness),
		foreignMetrics.On("GET", "/metrics", metricsHandler),
		foreignPage.On("GET", "/version", n.version).ForRestricted(),
		api.Route{Needs: api.Read, Runs: api.Here}.On("GET", "/api/v1/openapi.yaml", describe),
		front.TenantStatus.On("GET", "/api/v1/status/access", n.tellAccess).ForLogins(),
		front.TenantStatus.On("GET", "/api/v1/status/settings", n.tellSettings),
		front.TenantStatus.On("GET", "/api/v1/status/health", front.AnswerAPI(n.health.report)).Accepting("timeout only"),
		front.NodeStatus.On("GET", "/api/v1/status/cluster", n.tellCluster),
		foreignAdmin.On("POST PUT", "/-/reload", n.lifecycle(n.reload)),
		foreignAdmin.On("POST PUT", "/-/quit", n.lifecycle(n.quitByRequest)))
	for _, path := range n.pages.Paths() {
		routes = append(routes, webPage.On("GET", path, n.servePage).ForLogins())
	}
	if c.Web.EnablePprof {
		routes = append(routes,
			api.Route{Needs: api.Admin, Runs: api.Here, Shared: true, Foreign: true}.On("GET", pprofPath, pprofhandler.PprofHandler),
			foreignAdmin.On("GET POST", pprofPath+"*", pprofhandler.PprofHandler))
	}
	return routes
}

// servePage gives the files of the web UI to every login. A caller for whom all its requests would fail gets the reason instead.
func (n *Node) servePage(ctx *fasthttp.RequestCtx) {
	if who := front.CallerOf(ctx).Identity; !who.May(auth.Read) && !web.IsAsset(ctx) {
		ctx.SetStatusCode(fasthttp.StatusForbidden)
		web.Refuse(ctx, "the web UI needs the scope read, and "+who.Name+" has only "+who.Scopes.String())
		return
	}
	n.pages.Handle(ctx)
}

// unassembled answers for routes that are not there yet.
func (n *Node) unassembled(ctx *fasthttp.RequestCtx) {
	path := string(ctx.Path())
	for _, p := range apiPaths {
		if strings.HasPrefix(path, p) {
			age, _ := ctx.UserValue(front.TooOld{}).(string)
			front.ComeAgain(ctx, "the database is not ready: "+n.health.doing()+age)
			if front.Forwarded(ctx) { // A node can win an election before it is ready. The first node tries again.
				ctx.Response.Header.Set(api.HeaderUndone, "1")
			}
			return
		}
	}
	front.NotFound(ctx)
}

// partlyEarly returns the routes that serve some requests while the node recovers. They refuse all others.
func (n *Node) partlyEarly(all part.List) (routes []api.Route) {
	for _, p := range all {
		for _, r := range p.Routes {
			if r.Early == nil {
				continue
			}
			admit := r.Admit
			r.Admit = func(ctx *fasthttp.RequestCtx) bool {
				if !r.Early(ctx) {
					ctx.SetConnectionClose() // nobody has read the body
					n.unassembled(ctx)
					return false
				}
				return admit == nil || admit(ctx)
			}
			routes = append(routes, r)
		}
	}
	return routes
}

func (n *Node) version(ctx *fasthttp.RequestCtx) { front.SendJSON(ctx, n.options.Build) }

// lifecycle lets handle through only when the settings allow it.
func (n *Node) lifecycle(handle fasthttp.RequestHandler) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		if !n.Config().Web.EnableLifecycle {
			front.Forbidden(ctx, "Lifecycle API is not enabled. Start Varve with --web.enable-lifecycle.")
			return
		}
		handle(ctx)
	}
}

func (n *Node) reload(ctx *fasthttp.RequestCtx) {
	if err := n.Reload(); err != nil {
		n.log.Error("reload failed", "err", err)
		front.FailText(ctx, fasthttp.StatusInternalServerError, err.Error())
	}
}

func (n *Node) quitByRequest(ctx *fasthttp.RequestCtx) {
	ctx.SetContentType("text/plain; charset=utf-8")
	ctx.SetBodyString("Requesting termination... Goodbye!\n")
	n.log.Info("shutdown requested over HTTP")
	n.Quit()
}
