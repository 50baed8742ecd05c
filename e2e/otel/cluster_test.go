//go:build e2e && linux

package otel

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

// TestSendersThroughKills is the main job: Collectors, services and a Prometheus write to a cluster of three,
// whose leader is killed twice. Then each node must have each sample that they sent, in a series of its own resource.
func TestSendersThroughKills(t *testing.T) {
	requirePrograms(t)
	const rounds = 36
	cluster := processtest.NewCluster(t, 3, "--rules.host-alerts")
	cluster.Start()
	balancer := &balancer{nodes: cluster.Nodes}
	tap := newTap(t, balancer)
	fleet := newFleet(t, tap.url)
	hosts := []string{"db-1", "shop-1", "web-1", "web-2"}
	for _, host := range hosts {
		if host == "shop-1" {
			fleet.startHost(host, "processes.yaml")
		} else {
			fleet.startHost(host)
		}
	}
	prometheus := newPrometheus(t, tap.url("prometheus")).url()
	fleet.startShop()

	var killed *processtest.Node
	fleet.shop(rounds, func(round int) {
		switch round {
		case rounds / 6, rounds / 2:
			leader := cluster.Leader("samples")
			killed = cluster.Nodes[leader]
			balancer.killInRequest(leader)
			t.Logf("round %d: killed the leader %s", round, killed.Name)
		case rounds / 3, 2 * rounds / 3:
			killed.Start()
			cluster.AwaitWrites()
		}
	})

	const ownSeries = `{job="prometheus", __name__!~"builtin:.*"}[1h]` // The host alerts record series for each target.
	end := time.Now().Add(-5 * time.Second)                            // A later scrape may still run.
	sent := samplesOf(t, tap.sent())
	scraped := query(t, prometheus, ownSeries, end)
	t.Logf("%d OTLP requests with %d series and %d samples; Prometheus has %d series; %d requests failed at first",
		len(tap.sent()), len(sent.series), sent.count(), len(scraped), balancer.failures.Load())
	if balancer.failures.Load() == 0 || len(scraped) == 0 {
		t.Error("the kills have met no request, or Prometheus has scraped nothing")
	}
	for _, node := range cluster.Nodes {
		// Senders repeat the requests that have failed.
		settle(t, node.Name, func() error { return sent.compare(query(t, node.URL(), `{__name__=~".+"}[1h]`, time.Now())) })
		settle(t, node.Name, func() error { return sameSeries(query(t, node.URL(), ownSeries, end), scraped) })
		fleet.checkDashboards(node, hosts, rounds)
	}
	for sender, process := range fleet.processes {
		if strings.Contains(process.Output(), mixedReport) {
			t.Errorf("%s has logged a report of mixed resources", sender)
		}
	}
}

// settle fails the test unless check succeeds in the end.
func settle(t *testing.T, name string, check func() error) {
	t.Helper()
	var err error
	if !processtest.Eventually(func() bool {
		if err != nil {
			time.Sleep(time.Second)
		}
		err = check()
		return err == nil
	}) {
		t.Errorf("%s: %v", name, err)
	}
}

// balancer is a load balancer without health checks. It stays with a node until a request fails there.
type balancer struct {
	nodes    []*processtest.Node
	current  atomic.Int64 // an index of nodes
	failures atomic.Int64
	arrived  atomic.Pointer[chan struct{}] // is closed by the next OTLP request
}

func (b *balancer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	index := b.current.Load()
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: b.nodes[index].HTTP})
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, err error) {
		b.failures.Add(1)
		b.current.CompareAndSwap(index, (index+1)%int64(len(b.nodes)))
		http.Error(w, err.Error(), http.StatusBadGateway)
	}
	if strings.Contains(r.URL.Path, "/otlp/") {
		if arrived := b.arrived.Swap(nil); arrived != nil {
			close(*arrived)
		}
	}
	proxy.ServeHTTP(w, r)
}

// killInRequest sends all requests to a node, and kills it when the next OTLP request is on its way.
func (b *balancer) killInRequest(index int) {
	b.current.Store(int64(index))
	arrived := make(chan struct{})
	b.arrived.Store(&arrived)
	select {
	case <-arrived:
	case <-time.After(2 * exportInterval):
	}
	b.nodes[index].Kill()
}

// prometheus scrapes itself, and writes to a server.
type prometheus struct {
	t                       *testing.T
	address, config, folder string
	process                 *processtest.Process
}

// newPrometheus starts one that writes to a URL.
func newPrometheus(t *testing.T, to string) *prometheus {
	p := &prometheus{t: t, address: processtest.FreeAddress(t), folder: t.TempDir()}
	p.config = processtest.File(t, fmt.Sprintf(`
scrape_configs: [{job_name: prometheus, scrape_interval: 2s, static_configs: [{targets: [%q]}]}]
remote_write: [{url: %q}]`, p.address, to+"/api/v1/write"))
	p.start()
	return p
}

func (p *prometheus) start() {
	binary, err := exec.LookPath("prometheus")
	must(p.t, err)
	p.process = processtest.Start(p.t, binary, "--config.file="+p.config, "--storage.tsdb.path="+p.folder, "--web.listen-address="+p.address)
}

func (p *prometheus) url() string { return "http://" + p.address }

// result is a series of a query's result. A sample is its time and its value.
type result struct {
	Metric     map[string]string
	Value      [2]any
	Values     [][2]any
	Histograms [][2]any
}

func query(t *testing.T, server, expression string, at time.Time) []result {
	t.Helper()
	form := url.Values{"query": {expression}, "time": {at.Format(time.RFC3339Nano)}}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server+"/api/v1/query", strings.NewReader(form.Encode()))
	must(t, err)
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := http.DefaultClient.Do(request)
	must(t, err)
	defer response.Body.Close()
	var reply struct {
		Error    string
		Warnings []string
		Data     struct{ Result []result }
	}
	must(t, json.NewDecoder(response.Body).Decode(&reply))
	if reply.Error != "" || len(reply.Warnings) > 0 {
		t.Fatalf("%s at %s: %s %q", expression, server, reply.Error, reply.Warnings)
	}
	return reply.Data.Result
}
