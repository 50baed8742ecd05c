package server

import (
	"strings"
	"testing"

	"github.com/varve-db/varve/server/config"
)

func TestLinksOfPrometheusServeTheApplication(t *testing.T) {
	n := openNode(t, func(c *config.Config, _ *Options) { c.Web.RoutePrefix = "/metrics-store" }, fakeParts()).serve().awaitReady()
	const application = `<div id="app">`
	for _, prefix := range []string{"", "/prometheus", "/metrics-store"} {
		for _, link := range []string{"/service-discovery", "/config", "/flags", "/status", "/tsdb-status",
			"/alerts", "/rules", "/targets?search=node", "/graph", "/graph?g0.expr=up&g0.tab=1", "/query?g0.expr=up"} {
			n.get(prefix+link).want(t, prefix+link, 200, application)
		}
	}
	if body := n.get("/query?q=SHOW+DATABASES").body; strings.Contains(body, application) {
		t.Error("a client of InfluxDB gets the application")
	}
}

func TestPagesLearnTheTraceURL(t *testing.T) {
	const address = "http://localhost:16686/trace/{trace_id}"
	n := openNode(t, func(c *config.Config, _ *Options) { c.Pages.TraceURL = address }, fakeParts()).serve().awaitReady()
	if got := dataOf[accessStatus](t, n.get("/api/v1/status/access")).TraceURL; got != address {
		t.Errorf("traceURL is %q, want %q", got, address)
	}
}
