//go:build e2e && linux

package otel

import (
	"fmt"
	"net/http"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

const (
	// quickExports is the interval of all senders in TestCountsThroughRestarts.
	quickExports = 2 * time.Second
	// perSecond is how many requests each service gets, beside the rare ones.
	perSecond = 5
)

// site is a server without any setting, and its senders. The SDK for Go sends cumulative exponential histograms to the server.
// The SDK for Node.js sends deltas of explicit histograms through the Collector.
type site struct {
	*fleet
	node       *processtest.Node
	prometheus *prometheus
	served     map[string]float64 // by "job status"
}

// TestCountsThroughRestarts restarts each sender and the server. Then the counts must be the senders' own, and no rate may have a peak.
func TestCountsThroughRestarts(t *testing.T) {
	requirePrograms(t)
	node := processtest.NewNode(t)
	node.Start()
	node.AwaitReady()
	s := site{fleet: newFleet(t, func(string) string { return node.URL() }), node: node, served: map[string]float64{}}
	for _, sender := range []string{"gateway", "checkout", "storefront"} {
		s.addresses[sender] = processtest.FreeAddress(t)
		s.startSender(sender)
	}
	s.prometheus = newPrometheus(t, node.URL())
	s.traffic(10)

	s.rareRequests() // The processes have exported before, so these series begin in their middle.
	for _, sender := range []string{"checkout", "storefront", "gateway"} {
		// The services do not export when they end, and an SDK drops the deltas that it cannot send.
		time.Sleep(3 * quickExports)
		s.stop(s.processes[sender])
		s.startSender(sender)
		s.traffic(8)
		s.rareRequests()
	}
	s.stop(s.prometheus.process)
	s.prometheus.start()
	s.traffic(8)
	for _, end := range []func(){func() { s.stop(node.Process) }, node.Kill} {
		end()
		s.traffic(5)
		node.Start()
		node.AwaitReady()
		s.traffic(15)
		s.rareRequests()
	}

	settle(t, "the counts", s.compareCounts)
	end := time.Now().Add(-5 * time.Second) // A later scrape may still run.
	const ownSeries = `{job="prometheus"}[1h]`
	scraped := query(t, s.prometheus.url(), ownSeries, end)
	settle(t, "Prometheus", func() error { return sameSeries(query(t, node.URL(), ownSeries, end), scraped) })
	s.wantNoPeaks()
}

func (s site) startSender(sender string) {
	address := s.addresses[sender]
	sdk := recipe(s.t, sdkRecipe) + fmt.Sprintf("export OTEL_SERVICE_NAME=%s OTEL_METRIC_EXPORT_INTERVAL=%d OTEL_METRIC_EXPORT_TIMEOUT=%[2]d\n",
		sender, quickExports.Milliseconds())
	gateway := "http://" + s.addresses["gateway"]
	switch sender {
	case "gateway":
		s.variables = []string{"LISTEN=" + address}
		s.startHost(sender, "gateway.yaml")
	case "checkout": // No request of this test reaches its peers. The Collector refuses its spans.
		s.start(sender, sdk+fmt.Sprintf("exec ./shop checkout %s %[1]s %[1]s", address), "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT="+gateway+"/v1/traces",
			"OTEL_EXPORTER_OTLP_METRICS_DEFAULT_HISTOGRAM_AGGREGATION=base2_exponential_bucket_histogram")
	default:
		s.start(sender, sdk+"OTEL_EXPORTER_OTLP_METRICS_ENDPOINT="+gateway+"/v1/metrics exec node node/shop.cjs storefront "+address,
			"OTEL_TRACES_EXPORTER=none", "OTEL_LOGS_EXPORTER=none", "OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE=delta")
	}
	s.await(address)
}

func (s site) stop(process *processtest.Process) {
	if !process.Stop(syscall.SIGTERM, time.Minute) {
		s.t.Fatalf("%s does not stop", process.Path)
	}
}

func (s site) traffic(seconds int) {
	for range seconds {
		s.ask(perSecond, "checkout", "/orders/7", http.StatusOK)
		s.ask(perSecond, "storefront", "/", http.StatusOK)
		time.Sleep(time.Second)
	}
}

// rareRequests fail once in each service, and wait until an alert would see that.
func (s site) rareRequests() {
	began := time.Now()
	s.ask(1, "checkout", "/orders/7?fault=database", http.StatusInternalServerError)
	s.ask(1, "storefront", "/products/0", http.StatusNotFound)
	settle(s.t, "a rare error", func() error {
		// The range is too short to have the error before this one.
		window := (time.Since(began) + 2*quickExports).Milliseconds()
		alert := requests("increase(%s{http_response_status_code!=\"200\"}["+fmt.Sprint(window)+"ms])") + " > 0"
		if firing := query(s.t, s.node.URL(), alert, time.Now()); len(firing) != 2 {
			return fmt.Errorf("%s has %v", alert, firing)
		}
		return nil
	})
}

func (s site) ask(times int, job, path string, status int) {
	s.request(times, http.MethodGet, s.addresses[job]+path, status)
	s.served[fmt.Sprint(job, " ", status)] += float64(times)
}

// requests adds up the requests of both kinds of histograms. The form has %s in place of the metric.
func requests(form string) string {
	const metric = "http_server_request_duration_seconds"
	return fmt.Sprintf("sum by (job, http_response_status_code) (histogram_count("+form+") or "+form+")", metric, metric+"_count")
}

func (s site) compareCounts() error {
	got := map[string]float64{}
	for _, row := range query(s.t, s.node.URL(), requests("increase(%s[1h] anchored)"), time.Now()) {
		got[row.Metric["job"]+" "+row.Metric["http_response_status_code"]] = number(row.Value[1])
	}
	if fmt.Sprint(got) != fmt.Sprint(s.served) {
		return fmt.Errorf("got %v, want %v", got, s.served)
	}
	s.t.Logf("the server has counted %v", got)
	return nil
}

func (s site) wantNoPeaks() {
	// PromQL extrapolates, and the deltas that the Collector retries count when they arrive.
	const margin = 1.5
	for rate, most := range map[string]float64{
		requests("rate(%s[30s])"):                                perSecond,
		`sum(rate(system_cpu_time_seconds_total[30s]))`:          float64(runtime.NumCPU()),
		`rate(process_cpu_seconds_total{job="prometheus"}[30s])`: float64(runtime.NumCPU()),
	} {
		rows := query(s.t, s.node.URL(), "max(max_over_time(("+rate+")[10m:1s]))", time.Now())
		if len(rows) != 1 || !(number(rows[0].Value[1]) <= margin*most) {
			s.t.Errorf("%s has the peak %v, want about %v at most", rate, rows, most)
			continue
		}
		s.t.Logf("%s has the peak %v, for %v", rate, rows[0].Value[1], most)
	}
}
