package server

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/otel/recorded"
	"github.com/varve-db/varve/server/config"
)

// otlpExport is one request of a process. Each count becomes a point of a counter, of a histogram and of an exponential histogram.
// Its times are seconds after noon.
type otlpExport struct {
	resource, scope string // The attributes are name=value, separated by spaces.
	prefix          string // of the metrics' names
	delta           bool
	start, at       int
	counts          map[string]int // by the attribute code
}

const (
	sdkResource = "service.name=shop host.name=a telemetry.sdk.name=opentelemetry"
	dayAgo      = -86400
)

func (e otlpExport) send(n *testNode) answer {
	var attributes []string
	for pair := range strings.FieldsSeq(e.resource) {
		name, value, _ := strings.Cut(pair, "=")
		attributes = append(attributes, fmt.Sprintf(`{"key":%q,"value":{"stringValue":%q}}`, name, value))
	}
	data := func(value string) string {
		var points []string
		for code, count := range e.counts {
			points = append(points, fmt.Sprintf(`{"attributes":[{"key":"code","value":{"stringValue":%q}}],
				"startTimeUnixNano":"%d000000000","timeUnixNano":"%d000000000",%s}`,
				code, noon.Unix()+int64(e.start), noon.Unix()+int64(e.at), strings.ReplaceAll(value, "#", fmt.Sprint(count))))
		}
		return fmt.Sprintf(`"aggregationTemporality":%d,"dataPoints":[%s]`, map[bool]int{true: 1, false: 2}[e.delta], strings.Join(points, ","))
	}
	return n.do("POST", recorded.Path, fmt.Sprintf(`{"resourceMetrics":[{"resource":{"attributes":[%s]},"scopeMetrics":[{"scope":{"name":%q},
		"metrics":[{"name":"%[3]sc","sum":{"isMonotonic":true,%[4]s}},{"name":"%[3]sh","histogram":{%[5]s}},
		{"name":"%[3]se","exponentialHistogram":{%[6]s}}]}]}]}`, strings.Join(attributes, ","), e.scope, e.prefix, data(`"asInt":#`),
		data(`"count":#,"sum":#,"explicitBounds":[1],"bucketCounts":[#,0]`), data(`"count":#,"positive":{"bucketCounts":[#]}`)),
		"Content-Type", "application/json")
}

// then returns the next export, with the counts of the codes 200 and 500. It leaves out a count of 0.
func (e otlpExport) then(at, good, bad int) otlpExport {
	e.at, e.counts = at, map[string]int{}
	for code, count := range map[string]int{"200": good, "500": bad} {
		if count > 0 {
			e.counts[code] = count
		}
	}
	return e
}

// wantIncrease checks the exact increase of each kind of metric within a window that ends some seconds after noon.
func wantIncrease(n *testNode, prefix, window string, at, want int) {
	n.t.Helper()
	for _, form := range []string{"%sc_total", `%sh_bucket{le="1"}`, "%sh_count", "%se"} {
		text := fmt.Sprintf("increase("+form+"[%s] anchored)", prefix, window)
		if form == "%se" {
			text = "histogram_count(" + text + ")"
		}
		text = "sum(" + text + ") or vector(0)"
		n.query(text, noon.Add(time.Duration(at)*time.Second)).want(n.t, text, 200, fmt.Sprintf(`,"%d"]`, want))
	}
}

func TestOnlySeriesThatBeginGetZeros(t *testing.T) {
	old, young := otlpExport{resource: sdkResource, start: dayAgo}, otlpExport{resource: sdkResource, start: -1000}
	rerun, otherScope, renamed, host, jmx := young, old, old, young, young
	rerun.start, otherScope.scope, renamed.prefix, host.prefix, jmx.scope = -500, "spanmetrics", "new.", "system.", "io.opentelemetry.jmx"
	nginx := otlpExport{resource: "host.name=a", start: -1000}
	restarted := nginx
	restarted.start = -980
	restart := otlpExport{} // of the server
	for name, c := range map[string]struct {
		exports []otlpExport
		prefix  string
		want    int
	}{
		"a job":                    {exports: []otlpExport{young.then(-990, 7, 0)}, want: 7},
		"a retry":                  {exports: []otlpExport{young.then(-990, 7, 0), young.then(-990, 7, 0), restart, young.then(-990, 7, 0)}, want: 7},
		"an old process":           {exports: []otlpExport{old.then(-990, 1e6, 9), old.then(-930, 1e6+5, 9)}, want: 5},
		"its first error":          {exports: []otlpExport{old.then(-990, 1e6, 0), old.then(-930, 1e6, 1)}, want: 1},
		"its first errors":         {exports: []otlpExport{old.then(-990, 1e6, 0), old.then(-930, 1e6, 5000)}, want: 5000},
		"a split export":           {exports: []otlpExport{old.then(-990, 1e6, 0), old.then(-990, 0, 50), old.then(-930, 1e6, 51)}, want: 1},
		"exports out of order":     {exports: []otlpExport{old.then(-930, 1e6+5, 9), old.then(-990, 1e6, 9), old.then(-870, 1e6+5, 9)}, want: 5},
		"a restart of the server":  {exports: []otlpExport{young.then(-990, 7, 0), restart, young.then(-960, 8, 0), young.then(-930, 9, 1)}, want: 10},
		"a split after a restart":  {exports: []otlpExport{old.then(-990, 9, 50), restart, old.then(-960, 9, 0), old.then(-930, 9, 51)}, want: 1},
		"another pipeline":         {exports: []otlpExport{old.then(-990, 9, 0), otherScope.then(-930, 0, 50), otherScope.then(-870, 0, 51)}, want: 1},
		"a renamed metric":         {exports: []otlpExport{old.then(-990, 1e6, 9), renamed.then(-930, 1e6, 9), renamed.then(-870, 1e6, 10)}, prefix: "new_", want: 1},
		"a new metric":             {exports: []otlpExport{old.then(-990, 1e6, 0), renamed.then(-930, 0, 2)}, prefix: "new_", want: 2},
		"totals of the host":       {exports: []otlpExport{host.then(-990, 1e6, 0), host.then(-930, 1e6+5, 0)}, prefix: "system_", want: 5},
		"totals by JMX":            {exports: []otlpExport{jmx.then(-990, 1e6, 0), jmx.then(-930, 1e6+5, 0)}, want: 5},
		"an outside total":         {exports: []otlpExport{old.then(-510, 1e6, 0), rerun.then(-490, 1e6+5, 0)}, want: 5},
		"a restart of a Collector": {exports: []otlpExport{nginx.then(-990, 1e6, 0), restarted.then(-970, 1e6+5, 0)}, want: 5},
		// The cache of series knows the points by then.
		"a quick restart": {want: 12, exports: []otlpExport{
			young.then(-990, 7, 1), young.then(-980, 7, 1), young.then(-970, 7, 1), young.then(-960, 7, 1), young.then(-510, 7, 1),
			rerun.then(-490, 2, 1), rerun.then(-480, 3, 1),
		}},
		"a restart with equal labels": {want: 16, exports: []otlpExport{
			young.then(-990, 7, 1), young.then(-980, 7, 1), young.then(-970, 7, 1), young.then(-960, 7, 1), young.then(-950, 7, 1),
			rerun.then(-490, 7, 0), rerun.then(-480, 7, 1),
		}},
	} {
		t.Run(name, func(t *testing.T) {
			folder := t.TempDir()
			n := startFull(t, folder, nil)
			for _, e := range c.exports {
				if e.at == restart.at {
					n.stop()
					n = startFull(t, folder, nil)
					continue
				}
				e.send(n).want(t, "an export", 200, "{}")
			}
			wantIncrease(n, c.prefix, "1h", 0, c.want)
		})
	}
}

func TestTheFirstErrorShowsInAShortRange(t *testing.T) {
	n, old := startFull(t, t.TempDir(), nil), otlpExport{resource: sdkResource, start: dayAgo}
	for at := -300; at < 0; at += 15 {
		old.then(at, 1e6, 0).send(n).want(t, "an export", 200, "{}")
	}
	old.then(0, 1e6, 1).send(n).want(t, "the first error", 200, "{}")
	n.query(`count(increase(c_total[1m]) > 0)`, noon).want(t, "an alert", 200, `,"1"]`)
}

func TestSeriesThatGainLabelsCountOnce(t *testing.T) {
	folder, young := t.TempDir(), otlpExport{resource: sdkResource, start: -120}
	n := startFull(t, folder, func(c *config.Config, _ *Options) { c.OTLP.SeparateAuto = false })
	young.then(-60, 600, 0).send(n).want(t, "before", 200, "{}")
	n.stop()
	n = startFull(t, folder, nil)
	young.then(-45, 750, 0).send(n).want(t, "with more labels", 200, "{}")
	young.then(-30, 900, 1).send(n).want(t, "the first error", 200, "{}")
	wantIncrease(n, "", "1h", 0, 600+150+1)
}

func TestEachRareDeltaShows(t *testing.T) {
	// The deltas begin with their export's interval, where the last one has ended, or at no known time.
	for _, length := range []int{15, 20 * 60, 0} {
		folder := t.TempDir()
		n := startFull(t, folder, nil)
		for i, at := range []int{-9000, -7800, -6600, -5400, -60} { // The sum is forgotten before the last one.
			if i >= 3 {
				n.stop()
				n = startFull(t, folder, nil)
			}
			e := otlpExport{resource: "service.name=shop", delta: true, start: at - length}.then(at, 0, 1)
			e.send(n).want(t, "a delta", 200, "{}")
			e.send(n).want(t, "its retry", 200, "{}")
			for _, text := range []string{"increase(c_total[5m])", "increase(h_count[5m])", "histogram_count(increase(e[5m]))"} {
				n.query("count("+text+" > 0)", noon.Add(time.Duration(at+30)*time.Second)).want(t, text, 200, `,"1"]`)
			}
			wantIncrease(n, "", "5m", at, 1)
		}
		wantIncrease(n, "", "3h", 0, 5)
		n.stop()
	}
}

func TestALongDeltaIsNoPeak(t *testing.T) {
	n := startFull(t, t.TempDir(), nil)
	otlpExport{delta: true, start: -1200}.then(0, 12000, 0).send(n).want(t, "a delta", 200, "{}")
	n.query("irate(c_total[1h])", noon).want(t, "its rate", 200, `,"10"]`)
}

func TestRealSendersAreRightWithNoSetting(t *testing.T) {
	n := startFull(t, t.TempDir(), nil)
	recorded.Send(t, n.url(""), recorded.Load(t, noon, recorded.Hosts, recorded.Processes, recorded.Services))
	for text, want := range map[string]string{
		`count(system_cpu_load_average_1m)`: "4", `count(process_memory_usage_bytes)`: "11",
		`count({process_command!=""} or {process_command_line!=""} or {process_command_args!=""}) or vector(0)`: "0",
		`sum(increase(http_server_request_duration_seconds_count{job="storefront"}[1h] anchored))`:              "548",
		`histogram_count(sum(increase(http_server_request_duration_seconds{job="checkout"}[1h] anchored)))`:     "309",
		`sum(increase(rpc_server_call_duration_seconds_count{job="inventory"}[1h] anchored))`:                   "116",
	} {
		n.query(text, noon).want(t, text, 200, `,"`+want+`"]`)
	}
}

func TestVarvePrometheusStoresOTLPAsPrometheusDoes(t *testing.T) {
	now := int(time.Since(noon).Seconds())
	job := otlpExport{resource: sdkResource + " process.command_line=run", start: now - 20}.then(now-10, 7, 0)
	delta := job
	delta.delta, delta.prefix = true, "delta."
	for feature, reply := range map[string]string{"": "otlp.convert-deltas is off", "otlp-deltatocumulative": "{}"} {
		folder := t.TempDir()
		putRuleFile(t, filepath.Join(folder, "prometheus.yml"), "{}")
		n := startAsPrometheus(t, folder, "--web.enable-otlp-receiver", "--enable-feature="+feature)
		job.send(n).want(t, "a job", 200, "{}")
		delta.send(n).want(t, "a delta", 200, reply)
		for _, text := range []string{
			`count_over_time(c_total{host_name=""}[1h])`, `target_info{process_command_line="run"}`, "count_over_time(delta_c_total[1h]) or vector(1)",
		} {
			n.query("max("+text+")", time.Now()).want(t, text, 200, `,"1"]`)
		}
	}
}
