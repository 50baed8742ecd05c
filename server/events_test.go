package server

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/ingest/relabel"
	"github.com/varve-db/varve/server/config"
)

// orders is one export of a counter and of a histogram. Its times are seconds after a base.
type orders struct {
	session          string
	delta            bool
	start, at, count int
}

func (o orders) send(n *testNode, base time.Time, headers ...string) answer {
	temporality := 2
	if o.delta {
		temporality = 1
	}
	point := fmt.Sprintf(`"aggregationTemporality":%d,"dataPoints":[{"attributes":[{"key":"session","value":{"stringValue":%q}}],
		"startTimeUnixNano":"%d000000000","timeUnixNano":"%d000000000"`, temporality, o.session, base.Unix()+int64(o.start), base.Unix()+int64(o.at))
	return n.do("POST", "/api/v1/otlp/v1/metrics", fmt.Sprintf(`{"resourceMetrics":[{"scopeMetrics":[{"metrics":[
		{"name":"orders","sum":{"isMonotonic":true,%[1]s,"asInt":%[2]d}]}},
		{"name":"price","exponentialHistogram":{%[1]s,"count":%[2]d,"positive":{"bucketCounts":[%[2]d]}}]}}]}]}]}`, point, o.count),
		append(headers, "Content-Type", "application/json")...)
}

// startToday starts a node with the real clock.
func startToday(t *testing.T, folder string, change func(*config.Config)) *testNode {
	return startFull(t, folder, func(c *config.Config, o *Options) {
		o.Now = time.Now
		change(c)
	})
}

// wantOrders asks both metrics. The query has %s in place of the name.
func wantOrders(n *testNode, query, value string) {
	n.t.Helper()
	for _, text := range []string{fmt.Sprintf(query, "orders_total"), "histogram_count(" + fmt.Sprintf(query, "price") + ")"} {
		n.query(text, time.Now()).want(n.t, text, 200, `,"`+value+`"]`)
	}
}

func TestStartTimestampsCountShortLivedCounters(t *testing.T) {
	const total = "sum(increase(%s[1h]))"
	folder, base := t.TempDir(), time.Now().Add(-10*time.Minute)
	n := startToday(t, folder, func(*config.Config) {})
	for i := range 10 {
		orders{session: fmt.Sprint(i), start: i, at: i + 1, count: 5}.send(n, base).want(t, "a run", 200, "{}")
	}
	for at := range 2 {
		orders{session: "old", start: -7200, at: at, count: 5}.send(n, base).want(t, "an idle process", 200, "{}")
	}
	n.stop()

	n = startToday(t, folder, func(c *config.Config) {
		c.Query.UseStartTimestamps = true
		c.Rules.EnableAPI = true
	})
	wantOrders(n, total, "50")
	n.answered(202, "POST", rulesPath+"/shop", "{name: g, interval: 1s, rules: [{record: all, expr: 'sum(increase(orders_total[1h]))'}]}")
	await(t, func() bool { return strings.Contains(n.query("all", time.Now()).body, `"50"]`) })
}

func TestDeltasAddUpThroughRelabellingAndRestarts(t *testing.T) {
	rules, err := relabel.Parse([]byte("write_relabel_configs: [{action: labeldrop, regex: session}]"))
	if err != nil {
		t.Fatal(err)
	}
	for native, total := range map[bool]string{false: "increase(%s[1h] anchored)", true: "sum_over_time(%s[1h])"} {
		folder, base := t.TempDir(), time.Now().Add(-10*time.Minute)
		for _, run := range [][]orders{
			{{session: "a", at: 10, count: 100}, {session: "b", at: 10, count: 100}, {session: "a", at: 10, count: 100}, {session: "a", at: 60, count: 1}},
			{{session: "a", at: 30, count: 3}, {session: "b", at: 70, count: 3}, {session: "a", at: 30, count: 3}},
		} {
			n := startToday(t, folder, func(c *config.Config) {
				c.Scrape.Relabel = rules
				c.OTLP.NativeDeltas = native
			})
			for _, o := range run {
				o.delta = true
				o.start = o.at - 10
				o.send(n, base).want(t, "a delta", 200, "{}")
			}
			if run[0].count == 3 {
				orders{"a", true, 50, 60, 1}.send(n, base).want(t, "a retry from before the restart", 200, "")
				wantOrders(n, total, "207")
			}
			n.stop()
		}
	}
}

func TestAnExportAtTheStartCountsOnce(t *testing.T) {
	for zeros, total := range map[bool]string{false: "sum(increase(%s[1h]))", true: "sum(increase(%s[1h] anchored))"} {
		base := time.Now().Add(-10 * time.Minute)
		n := startToday(t, t.TempDir(), func(c *config.Config) {
			c.Ingest.StartZeros = zeros
			c.Query.UseStartTimestamps = !zeros
		})
		sdk := []string{"User-Agent", "OTel-OTLP-Exporter-JavaScript/0.200.0"}
		orders{session: "sdk", count: 5}.send(n, base, sdk...).want(t, "a run", 200, "{}")
		orders{session: "collector", count: 1000}.send(n, base).want(t, "an unknown start", 200, "{}")
		wantOrders(n, total, "5")
		orders{session: "sdk", at: 60, count: 5}.send(n, base, sdk...).want(t, "its next export", 200, "{}")
		n.query(`resets(orders_total{session="sdk"}[1h])`, time.Now()).want(t, "resets", 200, `"0"]`)
		n.stop()
	}
}

func TestNativeDeltasShareAMillisecondAcrossARestart(t *testing.T) {
	rules, err := relabel.Parse([]byte("write_relabel_configs: [{action: labeldrop, regex: session}]"))
	if err != nil {
		t.Fatal(err)
	}
	native := func(c *config.Config) {
		c.Scrape.Relabel = rules
		c.OTLP.NativeDeltas = true
	}
	folder, base := t.TempDir(), time.Now().Add(-30*time.Minute)
	n := startToday(t, folder, native)
	send := func(session string, count int, reply string) {
		for minute := range 20 { // A series forgets the first of these.
			orders{session, true, 60*minute - 60, 60 * minute, count}.send(n, base).want(t, session, 200, reply)
		}
	}
	send("a", 1, "{}")
	send("b", 2, "{}")
	n.stop()
	n = startToday(t, folder, native)
	send("c", 7, "{}")
	send("b", 2, "took 2 deltas for a retry")
	wantOrders(n, "sum_over_time(%s[1h])", "200")
}

func TestZerosFollowAllStoredSamples(t *testing.T) {
	folder, base := t.TempDir(), time.Now().Add(-10*time.Minute)
	for _, step := range []struct {
		orders
		samples string
	}{
		{orders{start: 0, at: 30, count: 5}, "2"},
		{orders{start: 0, at: 60, count: 5}, "3"},
		{orders{start: 45, at: 90, count: 5}, "4"}, // A zero would fake a reset.
		{orders{start: 100, at: 120, count: 5}, "6"},
	} {
		n := startToday(t, folder, func(c *config.Config) { c.Ingest.StartZeros = true })
		for range 2 {
			step.send(n, base).want(t, "a point", 200, "{}")
		}
		for _, metric := range []string{"orders_total", "price"} {
			n.query("count_over_time("+metric+"[1h])", time.Now()).want(t, metric, 200, `"`+step.samples+`"]`)
		}
		n.stop()
	}
}

func TestFeatureFlagsOfIngestion(t *testing.T) {
	created := time.Now().Add(-time.Minute)
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/openmetrics-text; version=1.0.0")
		fmt.Fprintf(w, "# TYPE err counter\nerr_total 5\nerr_created %d\n# TYPE old counter\nold_total 7\nasked{protobuf=\"%t\"} 1\n# EOF\n",
			created.Unix(), strings.Contains(r.Header.Get("Accept"), "protobuf"))
	}))
	defer target.Close()
	folder := t.TempDir()
	putRuleFile(t, filepath.Join(folder, "prometheus.yml"), fmt.Sprintf(`{global: {scrape_interval: 1s}, scrape_configs: [
  {job_name: a, static_configs: [{targets: [%[1]q]}]},
  {job_name: b, static_configs: [{targets: [%[1]q]}], extra_scrape_metrics: false, scrape_protocols: [OpenMetricsText1.0.0]}]}`,
		target.Listener.Addr()))
	n := startAsPrometheus(t, folder, "--web.enable-otlp-receiver", "--storage.tsdb.retention.time=40d",
		"--enable-feature=created-timestamp-zero-ingestion,otlp-native-delta-ingestion,st-synthesis,type-and-unit-labels,extra-scrape-metrics")
	orders{delta: true, at: 1, count: 5}.send(n, created).want(t, "a delta", 200, "{}")
	wantOrders(n, "sum_over_time(%s[1h])", "5")
	await(t, func() bool { return strings.Contains(n.query("count(old_total == 0)", time.Now()).body, `"2"]`) })
	for text, want := range map[string]string{
		`increase(err_total{job="a",__type__="counter"}[1h] anchored)`: "5", "count(scrape_timeout_seconds)": "1", `count(asked{protobuf="true"})`: "1",
	} {
		n.query(text, time.Now()).want(t, text, 200, `"`+want+`"]`)
	}
	if omitted := n.Config().Omitted(); len(omitted) > 0 {
		t.Errorf("left out: %v", omitted)
	}
	for _, want := range []string{`"storage.tsdb.retention.time":"40d"`, `"enable-feature":"created-timestamp-zero-ingestion,`} {
		n.get("/api/v1/status/flags").want(t, "flags", 200, want)
	}
	for _, want := range []string{"build_info{", "tsdb_head_series ", fmt.Sprint("tsdb_lowest_timestamp_seconds ", float64(created.Unix()))} {
		n.get("/metrics").want(t, "gauges", 200, "\nprometheus_"+want)
	}
}
