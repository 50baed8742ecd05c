package shardtest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/placement"
)

func TestSeriesLimitOutlivesTheLeaderOfShard1(t *testing.T) {
	withFleet(t, layout{shards: []int{3, 1}, file: "limits: {tenants: {t: {active-series: 1000}}}"}, func(f *fleet) {
		f.share(false)
		time.Sleep(3 * time.Second)
		load := func(count int) response {
			var text strings.Builder
			for i := range count {
				fmt.Fprintf(&text, "m{i=\"%d\"} 1\n", i)
			}
			return f.ask(4, http.MethodPost, "/api/v1/import/prometheus", text.String(), "X-Scope-OrgID", "t")
		}
		if r := load(900); r.code/100 != 2 {
			t.Fatalf("the first import of a new tenant: %s", r)
		}
		f.kill(f.leader(1))
		var last response
		f.await("a decision", func() bool {
			last = load(3000)
			return last.code != http.StatusServiceUnavailable
		})
		f.contains("the flood", last, "400 ", "refused 2000 samples (too_many_series)")
	})
}

func TestEachSourceOfSamplesEndsAtTheSeriesLimit(t *testing.T) {
	const limit = 30
	work := workload{targets: 8, interval: 2 * time.Second, folder: t.TempDir()}
	l := layout{shards: []int{1, 1, 1}, file: fmt.Sprintf("%s\nlimits: {default: {active-series: %d}}", allTenants, limit)}
	l.flags = []string{"--web.enable-lifecycle"}
	withRegions(t, atlas{sites: []site{{name: "eu", layout: l}, {name: "us", layout: layout{file: allTenants}}}}, func(w *globe) {
		eu := w.region("eu")
		_, stop := serveWorld(eu)
		defer stop()
		eu.share(false)
		time.Sleep(5 * time.Second)
		eu.layout.file += work.file()
		for i := 1; i <= 3; i++ {
			eu.demand(i, http.MethodPost, "/-/reload", "")
		}
		var points, lines []string
		for i := range 100 {
			const point = `{"timeUnixNano":"%d","asDouble":1,"attributes":[{"key":"i","value":{"stringValue":"%d"}}]}`
			points = append(points, fmt.Sprintf(point, time.Now().UnixNano(), i))
			lines = append(lines, fmt.Sprintf("m,i=%d value=1", i))
		}
		otlp := `{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"name":"m","gauge":{"dataPoints":[` + strings.Join(points, ",") + `]}}]}]}]}`
		const refused = "refused 70 samples (too_many_series)"
		eu.contains("OTLP", eu.ask(2, http.MethodPost, "/v1/metrics", otlp, "Content-Type", "application/json", routedTenant, "otlp"), refused)
		eu.contains("Influx", eu.ask(3, http.MethodPost, "/api/v2/write", strings.Join(lines, "\n"), routedTenant, "influx"), refused)
		w.region("us").write(1, manySeries("m", 100, time.Now()), routedTenant, "far")
		eu.write(1, manySeries("m", 20, time.Now()), routedTenant, "rules")
		eu.demand(1, http.MethodPost, "/config/v1/rules/x", "{name: g, rules: [{record: r, expr: m}]}", routedTenant, "rules")
		time.Sleep(12 * time.Second)
		for _, name := range []string{"otlp", "influx", "far", "rules", "anonymous"} {
			eu.contains(name, eu.get(1, instant(`count({__name__!=""})`, time.Now()), routedTenant, name), fmt.Sprintf(`,"%d"]`, limit))
		}
		eu.contains("the gaps", eu.get(1, "/api/v1/gaps", routedTenant, "far"), `"cause":"refused"`)
		eu.contains("the rules", eu.get(1, "/api/v1/rules", routedTenant, "rules"), "too_many_series")
		eu.contains("the targets", eu.get(1, "/api/v1/targets"), "too_many_series")
	})
}

func TestAMoveLeavesLiveSeriesInTheirLimit(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, file: "limits: {tenants: {shop0: {active-series: 10}}}"}, func(f *fleet) {
		write := func(metric string) response {
			return f.ask(1, http.MethodPost, "/api/v1/import/prometheus", manySeries(metric, 10, time.Now()), asTenant("shop0")...)
		}
		f.chooseLayout(1, "tenant=shop0&layout=whole")
		f.write(1, fortySeries("moves", time.Now()))
		f.contains("the first series", write("live"), "204")
		f.give(placement.Everything.Without(f.current().TenantSlots("shop0")), 2, true)
		f.awaitMoves()
		const drain = "drain?shard=2&dry_run=true"
		if plan := f.awaitCommand(2, drain); strings.Contains(plan.body, "at a limit") {
			f.t.Errorf("the plan before any refusal: %s", plan)
		}
		f.contains("a flood", write("flood"), "refused 10 samples (too_many_series)")
		f.contains("the plan", f.awaitCommand(2, drain), "tenants are at a limit on series (shop0)")
		f.contains("the live series", write("live"), "204")
	})
}
