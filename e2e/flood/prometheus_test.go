//go:build e2e && linux

package flood

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

const (
	// lagMax is how old the newest sample may be. Scrapes and the sender's batches take 5 s each.
	lagMax = 45 * time.Second
	// pageMax adds the alert's 10 s and an evaluation.
	pageMax = lagMax + 15*time.Second
)

// site is a Prometheus that scrapes node exporters and an application, and the node that it writes to.
type site struct {
	*node
	prometheus string // its URL
	exporters  []*processtest.Process
	instances  []string // the exporters' addresses
	pages      sync.Map // the time of the first page, by instance
	lagWorst   time.Duration
	named      bool // health has named the culprit
}

// A real Prometheus writes through an explosion, a kill and a seal. The explosion lasts for a third
// of the time, since Prometheus itself needs about 4 kB for each series.
func TestPrometheus(t *testing.T) {
	long(t)
	seconds := processtest.Number(t, "VARVE_FLOOD_SECONDS", 1800)
	series := floodSeries(t, 2000*seconds/3)
	application := newTarget(t, series*5*3/seconds)
	s := startSite(t, application)
	began := time.Now()
	until := func(percent int, phase string) {
		s.enter(phase)
		s.observe(func() bool { return time.Since(began) >= time.Duration(seconds*percent)*time.Second/100 })
	}

	until(15, "calm")
	application.series.Store(int64(series))
	until(38, "explosion")
	s.loseExporter(0)
	until(44, "explosion")
	s.crash()
	s.start()
	s.catchUp()
	until(60, "end of the explosion")

	s.enter("seal")
	sealed := make(chan int, 1)
	go func(address string) {
		status, _ := post(t.Context(), address)
		sealed <- status
	}(s.URL() + sealPath)
	s.loseExporter(1)
	s.observe(func() bool { return len(sealed) > 0 })
	if status := <-sealed; status/100 != 2 {
		t.Errorf("the seal has ended with the status %d", status)
	}
	until(100, "calm")

	t.Logf("the newest sample was at most %v old; health has named the culprit: %v", s.lagWorst, s.named)
	if s.lagWorst > lagMax {
		t.Errorf("the sender has fallen behind by more than %v", lagMax)
	}
	if outgrowsMemory := series > 2000*s.limitMiB; outgrowsMemory && !s.named {
		t.Error("health has never named the culprit")
	}
	if _, paged := s.pages.Load(s.instances[2]); paged {
		t.Error("a running exporter has paged")
	}
	s.compare()
	s.checkFlood(1, series)
}

// program returns the first of these programs that is installed.
func program(t *testing.T, names ...string) string {
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skipf("%s is not installed", names[0])
	return ""
}

func startSite(t *testing.T, application *target) *site {
	s := &site{}
	for range 3 {
		address := processtest.FreeAddress(t)
		s.instances = append(s.instances, address)
		s.exporters = append(s.exporters, processtest.Start(t, program(t, "node_exporter", "prometheus-node-exporter"),
			"--web.listen-address="+address, "--log.level=error", "--collector.disable-defaults", "--collector.cpu", "--collector.meminfo",
			"--collector.loadavg", "--collector.diskstats", "--collector.netstat", "--collector.stat", "--collector.vmstat"))
	}
	pager := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var page struct{ GroupLabels struct{ Instance string } }
		if json.NewDecoder(r.Body).Decode(&page) == nil {
			s.pages.LoadOrStore(page.GroupLabels.Instance, time.Now())
		}
	}))
	t.Cleanup(pager.Close)

	rules := processtest.File(t, `groups: [{name: nodes, interval: 5s, rules: [{alert: Down, expr: 'up{job="node"} == 0', for: 10s}]}]`)
	s.node = newNode(t, "--config.file="+processtest.File(t, fmt.Sprintf("rule_files: [%q]", rules)), "--rules.own-alerts=false",
		"--alertmanager.config.file="+processtest.File(t, fmt.Sprintf(`
route: {receiver: pager, group_by: [instance], group_wait: 1s}
receivers: [{name: pager, webhook_configs: [{url: %q}]}]`, pager.URL)))
	s.start()

	address := processtest.FreeAddress(t)
	s.prometheus = "http://" + address
	processtest.Start(t, program(t, "prometheus"), "--web.listen-address="+address, "--storage.tsdb.path="+t.TempDir(),
		"--config.file="+processtest.File(t, fmt.Sprintf(`
scrape_configs:
  - {job_name: node, scrape_interval: 5s, static_configs: [{targets: ["%s"]}]}
  - %s
remote_write: [{url: "%s/api/v1/write"}]`, strings.Join(s.instances, `","`), application.job(), s.URL())))
	s.catchUp()
	return s
}

// newest returns the time up to which the node has the samples of the exporter that keeps running.
func (s *site) newest() time.Time {
	return time.Unix(int64(s.number(fmt.Sprintf("min(timestamp(node_cpu_seconds_total{instance=%q}))", s.instances[2]))), 0)
}

func (s *site) catchUp() {
	s.enter("catching up")
	processtest.Await(s.t, "the sender has caught up", func() bool {
		time.Sleep(time.Second)
		return time.Since(s.newest()) < lagMax/2
	})
}

// observe watches the sender's lag and the node's health until done reports true.
func (s *site) observe(done func() bool) {
	s.await(func() bool {
		time.Sleep(2 * time.Second)
		lag := time.Since(s.newest()).Round(time.Second)
		if lag > lagMax && s.lagWorst <= lagMax {
			s.t.Logf("the sender falls behind in the phase %q", s.phase)
		}
		s.lagWorst = max(s.lagWorst, lag)
		s.named = s.named || s.namesCulprit()
		return done()
	})
}

// loseExporter kills an exporter, and waits for the page.
func (s *site) loseExporter(i int) {
	s.exporters[i].Kill()
	lost := time.Now()
	delay := time.Duration(0)
	s.observe(func() bool {
		at, paged := s.pages.Load(s.instances[i])
		if paged {
			delay = at.(time.Time).Sub(lost)
		}
		return paged || time.Since(lost) > pageMax
	})
	if delay <= 0 || delay > pageMax {
		s.t.Errorf("phase %q: no page came within %v of an exporter's end", s.phase, pageMax)
		return
	}
	s.t.Logf("phase %q: the page came after %.0f s", s.phase, delay.Seconds())
}

// compare demands that the node has the same samples as Prometheus, apart from the flood.
func (s *site) compare() {
	s.enter("comparison")
	end := time.Now()
	s.observe(func() bool { return time.Since(end) > lagMax })
	for _, selector := range []string{`{job="node",alertname=""}`, "shop_open"} {
		path := fmt.Sprintf("%s&time=%d", queryPath(selector+"[1d]"), end.Unix())
		got := map[string][][2]any{}
		for _, r := range decodeResults(s.t, s.mustPost(path)) {
			got[fmt.Sprint(r.Metric)] = r.Values
		}
		_, reply := post(s.t.Context(), s.prometheus+path)
		want := decodeResults(s.t, reply)
		if len(want) == 0 || len(got) != len(want) {
			s.t.Fatalf("%s: the node has %d series, and Prometheus %d", selector, len(got), len(want))
		}
		samples := 0
		for _, r := range want {
			if own := got[fmt.Sprint(r.Metric)]; !slices.Equal(own, r.Values) {
				s.t.Fatalf("%v: the node has\n%v\nand Prometheus\n%v", r.Metric, own, r.Values)
			}
			samples += len(r.Values)
		}
		s.t.Logf("%s: %d samples of %d series are equal", selector, samples, len(want))
	}
}
