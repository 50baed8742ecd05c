package server

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"github.com/valyala/fasthttp"
	"github.com/valyala/fasthttp/fasthttpadaptor"

	"github.com/varve-db/varve/alertmanager"
	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/notify"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/shard/outage"
	"github.com/varve-db/varve/tenant"
)

const (
	alertmanagerPath = alertmanager.Path
	alertmanagerOff  = "the embedded Alertmanager is off: set alertmanager.config.file"
	// alertsBodyBytesMax bounds one request to the embedded Alertmanager.
	alertsBodyBytesMax = 4 << 20
	// alertmanagerConcurrency bounds the requests for its metrics that are served at once.
	alertmanagerConcurrency = 8
)

// openEmbedded builds the embedded Alertmanager or its deputy, if one is configured.
func (a *alerting) openEmbedded(b *base, outages *outage.Watch) {
	c := b.config.Alertmanager
	if c.Loaded == nil {
		return
	}
	o := alertmanager.Options{
		ExternalURL: a.node.externalURL().JoinPath(alertmanagerPath),
		Retention:   c.Retention, AlertsMax: c.AlertsMax, SilencesMax: c.SilencesMax, Memory: b.memory.Use("alertmanager"),
		TenantLabel: notify.TenantLabel, TenantName: a.known.NameOf, Group: b.group, Confirm: b.confirm,
		HTTP: a.node.options.clientOptions(), Log: a.node.log, Registerer: a.node.registry, Losses: &a.losses,
	}
	switch m := b.common; {
	case m == nil:
		a.embedded = alertmanager.New(b.rows, c.Loaded, o)
	case m.InFirstShard():
		o.Confirm = func(ctx context.Context) error { return cmp.Or(b.confirm(ctx), outages.MayNotify()) }
		a.embedded = alertmanager.New(b.rows, c.Loaded, o)
		a.embedded.ServeDeputy(m.Shards().Server, m.Shards().Closed, a.adoptTenant)
		a.leaderless = alertmanager.NewLeaderless(b.store, c.Loaded, o)
	default:
		shards := alertmanager.Shards{Node: m.Name(), Leader: m.calls().Leader, Deputy: outages.DeputyShard, Role: outages.Role}
		shards.Succeeds = outages.Succeeds
		a.deputy = alertmanager.NewDeputy(c.Loaded, shards, m.Shards().Server, o)
		a.leaderless = alertmanager.NewLeaderlessInShard(m.calls().Leader, c.Loaded, o)
	}
}

// adoptTenant numbers a tenant of the deputy, which a restored first shard may lack.
func (a *alerting) adoptTenant(name string) (series.TenantID, error) {
	t, err := a.known.Adopt(name)
	if err != nil {
		return 0, err
	}
	return t.ID, nil
}

// embeddedRoutes are Alertmanager's API v2. The node that evaluates rules serves them.
func (a *alerting) embeddedRoutes() []api.Route {
	const v2 = alertmanagerPath + "/api/v2/"
	read := api.Route{Needs: api.Read, Runs: api.AtLeader, BodyBytesMax: api.Bodyless, Foreign: true}
	send := api.Route{Needs: api.Write, Runs: api.AtLeader, BodyBytesMax: alertsBodyBytesMax, Foreign: true}
	silence := api.Route{Needs: api.Write, Runs: api.AtLeader, Admit: maySilence, BodyBytesMax: api.Bodyless, Foreign: true}
	routes := []api.Route{
		read.On("GET", alertmanagerPath, redirectTo("alerts")).At(api.Here),
		read.On("GET", alertmanagerPath+"/", redirectTo("../alerts")).At(api.Here),
		send.OnShard1().On("POST", v2+"alerts", a.serveEmbedded),
		silence.OnShard1().On("POST", v2+"silences", a.serveEmbedded),
		silence.OnShard1().On("DELETE", v2+"silence/{id}", a.serveEmbedded),
	}
	for _, path := range []string{"status", "receivers", "alerts", "alerts/groups", "silences", "silence/{id}"} {
		routes = append(routes, read.OnShard1().On("GET", v2+path, a.serveEmbedded))
	}
	return routes
}

// maySilence refuses the token of a mere sender, which must not be able to mute alerts.
func maySilence(ctx *fasthttp.RequestCtx) bool {
	who := front.CallerOf(ctx).Identity
	if !who.May(auth.Read) {
		front.Forbidden(ctx, "changing silences needs the scopes read and write, and "+who.Name+" does not have read")
	}
	return who.May(auth.Read)
}

// alertmanagerProbes are the routes that an Alertmanager has beside its API. Each node answers for
// itself, from its first moment on.
func (n *Node) alertmanagerProbes() []api.Route {
	embedded := func(handle fasthttp.RequestHandler) fasthttp.RequestHandler {
		return func(ctx *fasthttp.RequestCtx) {
			if n.Config().Alertmanager.Loaded == nil {
				front.FailText(ctx, fasthttp.StatusNotFound, alertmanagerOff)
				return
			}
			handle(ctx)
		}
	}
	metrics := fasthttpadaptor.NewFastHTTPHandler(promhttp.HandlerFor(prometheus.GathererFunc(n.alertmanagerMetrics),
		promhttp.HandlerOpts{EnableOpenMetrics: true, MaxRequestsInFlight: alertmanagerConcurrency}))
	return []api.Route{
		foreignProbe.On("GET", alertmanagerPath+"/-/healthy", embedded(n.health.healthy)),
		foreignProbe.On("GET", alertmanagerPath+"/-/ready", embedded(n.health.readiness)),
		foreignMetrics.On("GET", alertmanagerPath+"/metrics", embedded(metrics)),
		foreignAdmin.On("POST PUT", alertmanagerPath+"/-/reload", n.lifecycle(embedded(n.reload))),
	}
}

// alertmanagerMetrics gathers the metrics of the Alertmanager and of the process. With all others,
// a job for each of the two routes would count everything twice.
func (n *Node) alertmanagerMetrics() ([]*dto.MetricFamily, error) {
	families, err := n.registry.Gather()
	return slices.DeleteFunc(families, func(f *dto.MetricFamily) bool {
		part, _, _ := strings.Cut(strings.TrimPrefix(f.GetName(), "varve_"), "_")
		return part != "alertmanager" && part != "process" && part != "go"
	}), err
}

// redirectTo keeps the location relative, so that it works behind a proxy.
func redirectTo(location string) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		ctx.Response.Header.Set(fasthttp.HeaderLocation, location)
		ctx.SetStatusCode(fasthttp.StatusFound)
	}
}

func (a *alerting) serveEmbedded(ctx *fasthttp.RequestCtx) {
	if a.embedded == nil {
		alertmanager.Fail(ctx, fasthttp.StatusNotFound, alertmanagerOff)
		return
	}
	id := front.TenantOf(ctx)
	if id == tenant.None && ctx.IsPost() {
		registered, err := a.known.Register(front.CallerOf(ctx).Name)
		if err != nil {
			alertmanager.Fail(ctx, fasthttp.StatusServiceUnavailable, err.Error())
			return
		}
		id = registered.ID
	}
	a.embedded.Handle(id, ctx)
}
