package shardtest

import (
	"bytes"
	"net/http"
	"testing"
	"time"
)

func TestOwnMetricsNameOnlySharedTenants(t *testing.T) {
	const private = "kunde"
	flags := []string{"--self-scrape.interval=20s"}
	a := atlas{tap: true, sites: []site{
		{name: "eu", layout: layout{flags: flags, file: "region: {tenants: 'default: *; team: *; " + private + ": eu'}"}},
		{name: "us", layout: layout{file: "region: {tenants: 'default: *; team: *'}"}},
	}}
	withRegions(t, a, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		for _, name := range []string{private, "team"} {
			eu.write(1, manySeries("m", 2, time.Now()), routedTenant, name)
		}
		eu.demand(1, http.MethodPost, "/api/v1/admin/tsdb/delete_series?match[]=m{i=%220%22}", "", routedTenant, private)
		time.Sleep(25 * time.Second)
		eu.demand(1, http.MethodPost, "/api/v1/import/prometheus", `varve_rules_alerts{tenant="ops",exported_tenant="kunde"} 1
alertmanager_alerts{job="am",tenant="kunde"} 1
alertmanager_alerts{job="am",tenant="customer"} 1`)
		const names, shared = "/api/v1/label/tenant/values", `"data":["anonymous","customer","team"]`
		eu.wantValue(1, `count(varve_tenant_active_series{tenant="kunde"})`, 1)
		us.awaitText(1, names, shared)

		us.stop(1)
		us.empty(1)
		us.start(1)
		us.awaitReady(1)
		us.awaitText(1, names, "customer")
		time.Sleep(5 * time.Second)
		us.contains("the names after a refill", us.get(1, names), shared)
		if bytes.Contains(w.crossed(eu, us), []byte(private)) {
			w.t.Error("the name has crossed the link")
		}
	})
}
