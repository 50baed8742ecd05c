package server

import (
	"context"
	"errors"
	"net"
	"net/url"
	"os"
	"strings"

	"github.com/prometheus/prometheus/notifier"

	"github.com/varve-db/varve/alertmanager"
	"github.com/varve-db/varve/ingest/scrape"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/notify"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/tenant"
)

// alerting takes the alerts of rules to the Alertmanagers.
type alerting struct {
	node    *Node
	common  *clustered // nil: the node is alone
	known   *tenant.Registry
	outside *notify.Notifier
	omitted omissions

	embedded *alertmanager.Service // nil: it is off
	serving  chan struct{}         // one token for each request to it
}

func newAlerting(n *Node, c config.Config, o opened, scraper *scrape.Scraper, shared *memory.Budget) *alerting {
	a := &alerting{node: n, common: o.common, known: o.known, omitted: newOmissions(n, c)}
	a.outside = notify.New(c.Scrape.Jobs.Alerting(), notify.Options{
		ExternalLabels: c.Scrape.Jobs.ExternalLabels(), DiscoveryMetrics: scraper.DiscoveryMetrics,
		Confirm: o.common.confirm, Client: n.options.notifierClient(), Log: n.log, Registerer: n.registry,
	})
	a.embedded, a.serving = a.newEmbedded(c.Alertmanager, o.store, shared), make(chan struct{}, alertmanagerConcurrency)
	return a
}

// attach adds its jobs, routes and share of a reload to p, whose routes are already
// shared out among the nodes.
func (a *alerting) attach(p *parts) {
	p.senders = append(p.senders, job{"notifier", a.outside.Run})
	p.routes = append(append(p.routes, a.omitted.route()), a.embeddedRoutes()...)
	apply, leave := p.apply, p.leave
	p.apply = func(c config.Config) error { return errors.Join(a.apply(c), apply(c)) }
	if a.embedded == nil {
		return
	}
	p.jobs = append(p.jobs, job{"alertmanager", a.embedded.Run})
	if a.common != nil {
		p.leave = func(ctx context.Context) {
			a.embedded.Close() // while this node can still write what it has notified
			leave(ctx)
		}
	}
}

func (a *alerting) apply(c config.Config) error {
	a.omitted.report(c)
	a.outside.SetExternalLabels(c.Scrape.Jobs.ExternalLabels())
	err := a.outside.Apply(c.Scrape.Jobs.Alerting())
	if a.embedded != nil {
		err = errors.Join(err, a.embedded.Apply(c.Alertmanager.Loaded))
	}
	return err
}

// send passes on a tenant's alerts. It waits for neither network nor disk.
func (a *alerting) send(id series.TenantID, alerts ...*notifier.Alert) {
	name := ""
	if id != series.DefaultTenant {
		name = a.tenantName(id)
	}
	alerts = a.outside.Relabel(name, alerts)
	a.outside.Send(alerts)
	if a.embedded != nil && len(alerts) > 0 {
		a.embedded.Put(id, modelAlerts(alerts))
	}
}

// tenantName returns "" for a number that no tenant has.
func (a *alerting) tenantName(id series.TenantID) string {
	if t := a.known.ByID(id); t != nil {
		return t.Name
	}
	return ""
}

func (a *alerting) alertmanagers() (found api.Alertmanagers) {
	found.Active, found.Dropped = a.outside.Alertmanagers()
	found.Embedded = a.embedded != nil
	return found
}

// externalURL returns where a browser reaches the node, without a slash at the end.
func (n *Node) externalURL() *url.URL {
	web := n.Config().Web
	if u, err := url.Parse(strings.TrimRight(web.ExternalURL, "/")); err == nil && web.ExternalURL != "" {
		return u
	}
	u := &url.URL{Scheme: "http", Host: n.Address(), Path: web.RoutePrefix}
	if n.access.gate.TLS() != nil {
		u.Scheme = "https"
	}
	if host, port, err := net.SplitHostPort(u.Host); err == nil && net.ParseIP(host).IsUnspecified() {
		if name, err := os.Hostname(); err == nil {
			u.Host = net.JoinHostPort(name, port)
		}
	}
	return u
}
