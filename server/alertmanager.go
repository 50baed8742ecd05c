package server

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/notifier"
	"github.com/valyala/fasthttp"
	"github.com/valyala/fasthttp/fasthttpadaptor"

	"github.com/varve-db/varve/alertmanager"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/notify"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/tenant"
)

const (
	alertmanagerPath = "/alertmanager"
	alertmanagerOff  = "the embedded Alertmanager is off: set alertmanager.config.file"
	// Bounds of one request to the embedded Alertmanager.
	alertsBodyBytesMax     = 4 << 20
	alertmanagerRequestMax = 30 * time.Second
	// alertmanagerConcurrency bounds the requests that are served at once; others wait.
	alertmanagerConcurrency = 8
)

// newEmbedded returns nil if no embedded Alertmanager is configured.
func (a *alerting) newEmbedded(b *base, group lead.Group) *alertmanager.Service {
	c := b.config.Alertmanager
	if c.Loaded == nil {
		return nil
	}
	return alertmanager.New(b.rows, c.Loaded, alertmanager.Options{
		ExternalURL: a.node.externalURL().JoinPath(alertmanagerPath),
		Retention:   c.Retention, AlertsMax: c.AlertsMax, SilencesMax: c.SilencesMax, Memory: b.memory.Use("alertmanager"),
		TenantLabel: notify.TenantLabel, TenantName: a.tenantName, Group: group, Confirm: b.confirm,
		HTTP: a.node.options.clientOptions(), Log: a.node.log, Registerer: a.node.registry,
	})
}

func modelAlerts(alerts []*notifier.Alert) []model.Alert {
	list := make([]model.Alert, len(alerts))
	for i, a := range alerts {
		list[i] = model.Alert{
			Labels: modelLabels(a.Labels), Annotations: modelLabels(a.Annotations),
			StartsAt: a.StartsAt, EndsAt: a.EndsAt, GeneratorURL: a.GeneratorURL,
		}
	}
	return list
}

// modelLabels replaces invalid UTF-8, as the JSON for an outside Alertmanager does. A
// template that cuts a text may leave some.
func modelLabels(from labels.Labels) model.LabelSet {
	set := make(model.LabelSet, from.Len())
	from.Range(func(l labels.Label) {
		set[model.LabelName(l.Name)] = model.LabelValue(strings.ToValidUTF8(l.Value, "\uFFFD"))
	})
	return set
}

// embeddedRoutes are Alertmanager's API v2. The node that evaluates rules serves them.
func (a *alerting) embeddedRoutes() []door.Route {
	const v2 = alertmanagerPath + "/api/v2/"
	read := door.Route{Needs: door.Read, Runs: door.AtLeader, BodyBytesMax: door.Bodyless, Foreign: true}
	send := door.Route{Needs: door.Write, Runs: door.AtLeader, BodyBytesMax: alertsBodyBytesMax, Foreign: true}
	silence := door.Route{Needs: door.Write, Runs: door.AtLeader, Admit: maySilence, BodyBytesMax: door.Bodyless, Foreign: true}
	routes := []door.Route{
		read.On("GET", alertmanagerPath, redirectTo("alerts")).At(door.Here),
		read.On("GET", alertmanagerPath+"/", redirectTo("../alerts")).At(door.Here),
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
	who := callerOf(ctx).identity
	if !who.May(auth.Read) {
		forbidden(ctx, "changing silences needs the scopes read and write, and "+who.Name+" does not have read")
	}
	return who.May(auth.Read)
}

// alertmanagerProbes are the routes that an Alertmanager has beside its API. Each node answers for
// itself, from its first moment on.
func (n *Node) alertmanagerProbes() []door.Route {
	embedded := func(handle fasthttp.RequestHandler) fasthttp.RequestHandler {
		return func(ctx *fasthttp.RequestCtx) {
			if n.Config().Alertmanager.Loaded == nil {
				failText(ctx, fasthttp.StatusNotFound, alertmanagerOff)
				return
			}
			handle(ctx)
		}
	}
	metrics := fasthttpadaptor.NewFastHTTPHandler(promhttp.HandlerFor(prometheus.GathererFunc(n.alertmanagerMetrics),
		promhttp.HandlerOpts{EnableOpenMetrics: true, MaxRequestsInFlight: alertmanagerConcurrency}))
	return []door.Route{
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
		failAlertmanager(ctx, fasthttp.StatusNotFound, alertmanagerOff)
		return
	}
	id := tenantOf(ctx)
	if id == tenant.None && ctx.IsPost() {
		registered, err := a.known.Register(callerOf(ctx).name)
		if err != nil {
			failAlertmanager(ctx, fasthttp.StatusServiceUnavailable, err.Error())
			return
		}
		id = registered.ID
	}
	limited, cancel := context.WithTimeout(context.Background(), alertmanagerRequestMax)
	defer cancel()
	if !sleep.Lock(limited, a.serving) {
		failAlertmanager(ctx, fasthttp.StatusServiceUnavailable, "too many requests to the Alertmanager at once")
		return
	}
	defer func() { <-a.serving }()
	request, err := alertmanagerRequest(limited, ctx)
	if err != nil {
		failAlertmanager(ctx, fasthttp.StatusBadRequest, err.Error())
		return
	}
	w := bufferedResponse{ctx, http.Header{}}
	// A request that was refused keeps its answer, whatever the state of the store.
	if err := a.embedded.Serve(id, w, request); err != nil && ctx.Response.StatusCode() == fasthttp.StatusOK {
		failAlertmanager(ctx, fasthttp.StatusServiceUnavailable, err.Error())
		return
	}
	for name := range w.header {
		ctx.Response.Header.Set(name, w.header.Get(name))
	}
}

// alertmanagerRequest converts a request. The API knows only JSON, so a body is taken for
// JSON whatever its Content-Type says.
func alertmanagerRequest(ctx context.Context, from *fasthttp.RequestCtx) (*http.Request, error) {
	method := string(from.Method())
	if from.IsHead() {
		method = http.MethodGet
	}
	target := url.URL{Path: strings.TrimPrefix(string(from.Path()), alertmanagerPath), RawQuery: string(from.URI().QueryString())}
	body := bytes.TrimPrefix(from.PostBody(), []byte("\uFEFF"))
	request, err := http.NewRequestWithContext(ctx, method, target.String(), bytes.NewReader(body))
	if err == nil {
		request.Header.Set("Content-Type", "application/json")
	}
	return request, err
}

// failAlertmanager answers an error as Alertmanager does: with a JSON string.
func failAlertmanager(ctx *fasthttp.RequestCtx, code int, message string) {
	body, _ := json.Marshal(message) // every string can be encoded
	ctx.SetStatusCode(code)
	ctx.SetContentType("application/json")
	ctx.SetBody(body)
}

// bufferedResponse is an http.ResponseWriter that sends nothing before the handler returns.
type bufferedResponse struct {
	ctx    *fasthttp.RequestCtx
	header http.Header
}

func (w bufferedResponse) Header() http.Header         { return w.header }
func (w bufferedResponse) WriteHeader(code int)        { w.ctx.SetStatusCode(code) }
func (w bufferedResponse) Write(p []byte) (int, error) { return w.ctx.Write(p) }
