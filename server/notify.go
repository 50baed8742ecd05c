package server

import (
	"errors"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/notifier"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/alertmanager"
	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/ingest/scrape"
	"github.com/varve-db/varve/notify"
	"github.com/varve-db/varve/notify/delivery"
	queryapi "github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/fulldisk"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/shard/outage"
	"github.com/varve-db/varve/tenant"
)

// alerting takes the alerts of rules to the Alertmanagers.
type alerting struct {
	node    *Node
	known   *tenant.Registry
	outside *notify.Notifier
	omitted omissions
	losses  delivery.Losses

	watchdogs fulldisk.Watchdogs

	embedded *alertmanager.Service // nil: it is off, or runs in the first shard
	deputy   *alertmanager.Deputy  // nil: it is off, or this node is of the first shard
	warned   atomic.Bool           // The log has said that no Alertmanager is configured.
	unheard  atomic.Bool           // config.Config.AlertsUnheard

	leaderless        *alertmanager.Leaderless  // nil: the embedded Alertmanager is off, or the node is alone
	sentWithoutLeader atomic.Pointer[time.Time] // when VarveNoLeader was last sent, or nil
}

func newAlerting(b *base, outages *outage.Watch, scraper *scrape.Scraper) *alerting {
	n := b.node
	jobs := b.config.Scrape.Jobs
	a := &alerting{node: n, known: b.known, omitted: newOmissions(n, b.config, scraper.Failures)}
	a.outside = notify.New(jobs.Alerting(), notify.Options{
		ExternalLabels: jobs.ExternalLabels(), DiscoveryMetrics: scraper.DiscoveryMetrics,
		Confirm: a.confirmOutside(b.confirm), Client: n.options.notifierClient(),
		Log: n.log, Registerer: n.registry, Losses: &a.losses,
	})
	a.openEmbedded(b, outages)
	a.unheard.Store(b.config.AlertsUnheard())
	a.warnUnheard(a.unheard.Load())
	return a
}

func (a *alerting) part(b *base, ruler *ruling, keeper *gaps.Keeper) part.Part {
	board := &delivery.Board{
		External: a.outside.Deliveries, Alerting: ruler.Healthy, Unheard: a.unheard.Load,
		Group: b.group, Calls: b.common.calls(), Losses: &a.losses,
	}
	if b.common != nil {
		board.Serve(b.common.Shards().Server)
	}
	p := part.Part{
		Name: "alerts", EarlyJobs: []part.Job{{Name: "notifier", Run: a.outside.Run}, crashAlertJob(b, a), diskAlertJob(b, a, keeper)},
		Routes: append(slices.Concat(a.embeddedRoutes(), deliveryRoutes(board)), a.omitted.route()),
		Reload: a.apply, Findings: board.Findings,
	}
	if a.deputy != nil {
		board.Deputy = a.deputy.Receivers
		p.Jobs = []part.Job{{Name: "deputy", Run: a.deputy.Run}}
	}
	if a.embedded != nil {
		board.Embedded = a.embedded
		p.Jobs = []part.Job{{Name: "alertmanager", Run: a.embedded.Run}}
		if b.common != nil {
			p.Leave = a.embedded.Close // Before the handover it can still write what it has notified.
		}
	}
	return p
}

func deliveryRoutes(board *delivery.Board) []api.Route {
	list := func(ctx *fasthttp.RequestCtx) {
		if report, warnings, err := board.Report(front.TenantOf(ctx)); err != nil {
			front.ComeAgain(ctx, err.Error())
		} else {
			front.SucceedWarning(ctx, report, warnings)
		}
	}
	test := func(ctx *fasthttp.RequestCtx) (any, *api.Refusal) {
		return board.Test(string(ctx.FormValue("receiver")))
	}
	return []api.Route{
		front.TenantStatus.At(api.AtLeader).OnShard1().On("GET", "/api/v1/deliveries", list),
		front.NodeAdmin.At(api.AtLeader).OnShard1().Accepting("receiver").On("POST", "/api/v1/deliveries/test", front.AnswerAPI(test)),
	}
}

// warnUnheard logs once for each configuration.
func (a *alerting) warnUnheard(unheard bool) {
	if unheard && !a.warned.Swap(true) {
		a.node.log.Warn(config.UnheardWarning)
	}
}

func (a *alerting) apply(c config.Config) error {
	a.omitted.report(c)
	a.warned.Store(false)
	a.unheard.Store(c.AlertsUnheard())
	a.warnUnheard(a.unheard.Load())
	a.outside.SetExternalLabels(c.Scrape.Jobs.ExternalLabels())
	err := a.outside.Apply(c.Scrape.Jobs.Alerting())
	if a.embedded != nil {
		err = errors.Join(err, a.embedded.Apply(c.Alertmanager.Loaded))
	} else if a.deputy != nil {
		err = errors.Join(err, a.deputy.Apply(c.Alertmanager.Loaded))
	}
	if a.leaderless != nil {
		err = errors.Join(err, a.leaderless.Apply(c.Alertmanager.Loaded))
	}
	return err
}

// send passes on the alerts of this node's rules. It waits for neither network nor disk. Outside
// the first shard, the ruler has posted them to that one or its deputy.
func (a *alerting) send(id series.TenantID, name string, alerts []*notifier.Alert) {
	a.deliver(id, name, a.watchdogs.Pass(id, name, alerts, a.node.options.Now()))
}

func (a *alerting) deliver(id series.TenantID, name string, alerts []*notifier.Alert) {
	alerts = a.relabel(id, name, alerts)
	a.warnUnheard(len(alerts) > 0 && !a.node.Config().HasAlertmanager()) // Rules also come by the API.
	a.outside.Send(alerts)
	a.put(id, alerts)
}

// receive takes the alerts of another shard, which notifies the outside Alertmanagers itself.
func (a *alerting) receive(id series.TenantID, alerts ...*notifier.Alert) {
	if a.embedded != nil {
		a.put(id, a.relabel(id, a.known.NameOf(id), alerts))
	}
}

func (a *alerting) relabel(id series.TenantID, name string, alerts []*notifier.Alert) []*notifier.Alert {
	if id == series.DefaultTenant {
		name = ""
	}
	return a.outside.Relabel(name, alerts)
}

func (a *alerting) put(id series.TenantID, alerts []*notifier.Alert) {
	if a.embedded != nil && len(alerts) > 0 {
		a.embedded.Put(id, notify.ModelAlerts(alerts))
	}
}

func (a *alerting) alertmanagers() (found queryapi.Alertmanagers) {
	found.Active, found.Dropped = a.outside.Alertmanagers()
	found.Embedded = a.embedded != nil || a.deputy != nil
	found.Relabel = a.sentLabels
	return found
}

func (a *alerting) sentLabels(id series.TenantID, own labels.Labels) labels.Labels {
	if sent := a.relabel(id, a.known.NameOf(id), []*notifier.Alert{{Labels: own}}); len(sent) > 0 {
		return sent[0].Labels
	}
	return labels.EmptyLabels()
}

// externalURL returns where a browser reaches the node, without a slash at the end.
func (n *Node) externalURL() *url.URL {
	web := n.Config().Web
	if u, err := url.Parse(strings.TrimRight(web.ExternalURL, "/")); err == nil && web.ExternalURL != "" {
		return u
	}
	u := &url.URL{Scheme: "http", Host: n.Address(), Path: web.RoutePrefix}
	if n.access.Gate.TLS() != nil {
		u.Scheme = "https"
	}
	if host, port, err := net.SplitHostPort(u.Host); err == nil && net.ParseIP(host).IsUnspecified() {
		if name, err := os.Hostname(); err == nil {
			u.Host = net.JoinHostPort(name, port)
		}
	}
	return u
}
