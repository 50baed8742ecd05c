package shardtest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/series"
)

const receivedSamples = "varve_region_received_samples_total"

// awaitSamples waits until a node gives the reference's response, and returns how long that took.
func (f *fleet) awaitSamples(i int, path string, headers ...string) time.Duration {
	f.t.Helper()
	began := time.Now()
	want := f.demand(reference, http.MethodGet, path, "", headers...).String()
	for time.Since(began) < time.Minute && f.get(i, path, headers...).String() != want {
		time.Sleep(100 * time.Millisecond)
	}
	f.same(i, path, headers...)
	return time.Since(began)
}

// awaitText waits until a response has a text.
func (f *fleet) awaitText(i int, path, text string, headers ...string) {
	f.t.Helper()
	for until := time.Now().Add(time.Minute); time.Now().Before(until); time.Sleep(200 * time.Millisecond) {
		if strings.Contains(f.get(i, path, headers...).body, text) {
			return
		}
	}
	f.t.Fatalf("%s of %s lacks %q: %.1500s", path, f.outpost.name, text, f.get(i, path, headers...))
}

func (f *fleet) sampleLag(i int, peer string) float64 {
	if lag := f.peer(i, peer).SampleLagSeconds; lag != nil {
		return *lag
	}
	return math.NaN()
}

// manySeries returns a sample of each of count series, as lines of the text format.
func manySeries(metric string, count int, at time.Time) string {
	var lines strings.Builder
	for i := range count {
		fmt.Fprintf(&lines, "%s{i=\"%d\"} %v %d\n", metric, i, float64(at.UnixMilli()%1000+int64(i))/7, at.UnixMilli())
	}
	return lines.String()
}

// richRequest has three samples: a float with an exemplar and metadata, a native histogram and a stale marker.
func richRequest(at time.Time) string {
	b := series.Batch{Metadata: []series.Metadata{{Metric: "rich", Type: "gauge", Help: "It has all."}}}
	b.AddSeries(labels.FromStrings(series.MetricName, "rich"))
	b.AddSample(at.UnixMilli()-1000, 0, 1)
	b.AddSample(at.UnixMilli(), 0, math.Float64frombits(value.StaleNaN))
	b.AddEncodedExemplar(at.UnixMilli()-1000, 1, series.AppendLabels(nil, labels.FromStrings("trace_id", "abc")))
	b.AddSeries(labels.FromStrings(series.MetricName, "rich_native"))
	b.AddHistogram(series.Histogram{Timestamp: at.UnixMilli(), Int: &histogram.Histogram{Count: 2, ZeroCount: 2, Sum: 0.5}})
	return string(snappy.Encode(nil, remotewrite.AppendV1(nil, &b)))
}

// The receivers have a relabelling and a rate that would drop what a client sends.
//
//test:raced
func TestSamplesCrossOnceAmongThreeRegions(t *testing.T) {
	const all = "region: {tenants: '*: *'}\n"
	const strict = all + "write_relabel_configs: [{source_labels: [__name__], regex: old, action: drop}]\n" +
		"limits: {tenants: {team: {samples-per-second: 1, active-series: 50}}}"
	a := atlas{reference: true, sites: []site{
		{name: "eu", layout: layout{file: all}}, {name: "us", layout: layout{file: strict}}, {name: "ap", layout: layout{file: all}},
	}}
	withRegions(t, a, func(w *globe) {
		eu, us, ap := w.region("eu"), w.region("us"), w.region("ap")
		began := time.Now()
		for range 2 {
			for _, f := range w.fleets { // A series that a peer has registered gets a sample here.
				f.write(1, manySeries("m", 10, time.Now()))
				time.Sleep(time.Second)
			}
		}
		eu.write(1, manySeries("old", 1, began.Add(-72*time.Hour)))
		eu.both(1, http.MethodPost, "/api/v1/write", richRequest(began), "Content-Type", "application/x-protobuf")
		eu.both(1, http.MethodPost, "/write?precision=ms", fmt.Sprint("influx v=1 ", began.UnixMilli()))
		for _, f := range w.fleets {
			if took := f.awaitSamples(1, instant(`{__name__=~".+"}[100h]`, time.Now())); took > time.Second {
				f.t.Errorf("%s had the samples after %v", f.outpost.name, took)
			}
			f.contains("the stale marker", f.same(1, instant("rich", time.Now())), `"result":[]`)
			f.contains("exemplars", f.same(1, "/api/v1/query_exemplars?query=rich"), "abc")
			f.contains("metadata", f.same(1, "/api/v1/metadata"), "It has all.")
		}
		time.Sleep(5 * time.Second)
		if e, u, p := eu.figure(receivedSamples, 1), us.figure(receivedSamples, 1), ap.figure(receivedSamples, 1); e != 40 || u != 45 || p != 45 {
			eu.t.Errorf("eu, us and ap have received %v, %v and %v samples", e, u, p)
		}
		if lag := us.sampleLag(1, "eu"); !(lag < 1) {
			us.t.Errorf("the lag is %v", lag)
		}

		w.cut(eu, us, true)
		for range 2 {
			eu.write(1, manySeries("limited", 60, time.Now()), routedTenant, "team")
			time.Sleep(5 * time.Second)
		}
		if lag, queued := us.sampleLag(1, "eu"), eu.peer(1, "us").QueuedBytes; !(lag > 9 && lag < 13) || queued == 0 {
			us.t.Errorf("the lag is %v, and %d bytes are queued", lag, queued)
		}
		ap.wantValue(1, "count(limited)", 60, routedTenant, "team")
		us.contains("what no third region relays", us.get(1, instant("limited", time.Now()), routedTenant, "team"), `"result":[]`)
		w.cut(eu, us, false)
		for _, f := range []*fleet{eu, us} {
			f.awaitText(1, "/api/v1/status/regions", "us refused 20 samples of eu from 2000-")
		}
		us.wantValue(1, "sum(count_over_time(limited[1h]))", 100, routedTenant, "team")
		if g := us.awaitRegionGaps(0, "refused lost eu")[0]; g.Tenant != "team" || g.Max-g.Min > 20_000 || g.Max < began.UnixMilli() {
			us.t.Errorf("the gap is %+v", g)
		}
	})
}

func TestATenantStaysWhereAllItsHoldersAllow(t *testing.T) {
	const canary = "canary"
	lines := func(regions string) layout {
		return layout{file: "region: {tenants: 'default: *; " + canary + ": " + regions + "'}", flags: []string{"--web.enable-lifecycle"}}
	}
	a := atlas{tap: true, sites: []site{
		{name: "ap", layout: lines("*")}, {name: "us", layout: lines("eu, us, ap, usa")}, {name: "eu", layout: lines("eu, us")},
	}}
	withRegions(t, a, func(w *globe) {
		eu, us, ap := w.region("eu"), w.region("us"), w.region("ap")
		write := func(metric string) {
			for _, f := range w.fleets {
				f.write(1, manySeries(metric+"_"+f.outpost.name, 1, time.Now()), routedTenant, canary)
				f.write(1, manySeries(metric+"_"+f.outpost.name, 1, time.Now())) // It is behind the canary in the queue.
			}
			for _, f := range w.fleets {
				f.awaitText(1, "/api/v1/query?query=count({__name__=~%22"+metric+"_.*%22})", `"3"]`)
			}
			time.Sleep(3 * time.Second)
		}
		expect := func(f *fleet, metrics string) {
			f.t.Helper()
			f.contains("the canaries of "+f.outpost.name, f.get(1, "/api/v1/label/__name__/values", routedTenant, canary), `"data":[`+metrics+"]")
		}
		write("a")
		us.restart(1)
		write("b")
		expect(eu, `"a_eu","a_us","b_eu","b_us"`)
		expect(us, `"a_eu","a_us","b_eu","b_us"`)
		expect(ap, `"a_ap","b_ap"`)
		us.contains("the status", us.regions(1).Warnings, "eu must agree", "names usa, which is neither")
		us.expect(http.MethodGet, "/api/v1/status/health", "", "The regions have yet to agree")
		if bytes.Contains(append(w.crossed(eu, ap), w.crossed(us, ap)...), []byte(canary)) || !bytes.Contains(w.crossed(eu, us), []byte(canary)) {
			eu.t.Error("ap has received the tenant's name, or us has not")
		}

		eu.layout.file = lines("*").file
		eu.demand(1, http.MethodPost, "/-/reload", "")
		time.Sleep(5 * time.Second)
		write("c")
		ap.contains("the canaries", ap.get(1, "/api/v1/label/__name__/values", routedTenant, canary), `"c_ap","c_eu","c_us"`)
	})
}

// pager is the targets of two regions, and an Alertmanager for each.
type pager struct {
	mu    sync.Mutex
	pages []string // "sender: alert region"
	down  string   // the region whose Alertmanager fails
}

func (p *pager) ServeHTTP(to http.ResponseWriter, r *http.Request) {
	var alerts []alertSeen
	if r.Method == http.MethodGet || json.NewDecoder(r.Body).Decode(&alerts) != nil {
		to.Header().Set("Content-Type", "text/plain; version=0.0.4")
		fmt.Fprint(to, "m 1\nplaced{region=\"moon\"} 1\n")
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.URL.Path[1:3] == p.down {
		to.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	for _, a := range alerts {
		p.pages = append(p.pages, strings.TrimSpace(r.URL.Path[1:3]+": "+a.Labels["alertname"]+" "+a.Labels["region"]))
	}
}

func (p *pager) serve(f *fleet) *http.Server {
	l, err := f.outpost.globe.network.Host("pager", "127.0.0.240").Listen(f.t.Context(), "127.0.0.240:80")
	f.must(err)
	s := &http.Server{Handler: p}
	go func() { _ = s.Serve(l) }() // It ends when it is closed.
	return s
}

// expect compares what is paged within a few rounds.
func (p *pager) expect(t *testing.T, want ...string) {
	t.Helper()
	take := func() (all []string) {
		p.mu.Lock()
		defer p.mu.Unlock()
		all, p.pages = p.pages, nil
		return slices.Compact(slices.Sorted(slices.Values(all)))
	}
	take()
	time.Sleep(11 * time.Second)
	if got := take(); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Errorf("paged %q, want %q", got, want)
	}
}

func pagingSite(t *testing.T, name, moreRules string) site {
	rules := filepath.Join(t.TempDir(), "rules.yml")
	text := `groups: [{name: g, rules: [{record: r, expr: 'count(m)'}, {alert: M, expr: m}, {alert: Watchdog, expr: 'vector(1)'}` + moreRules + "]}]"
	if err := os.WriteFile(rules, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return site{name: name, layout: layout{flags: []string{"--rules.alert.resend-delay=1s", "--self-scrape.interval=1h"}, file: fmt.Sprintf(`
global: {scrape_interval: 5s, evaluation_interval: 5s}
rule_files: [%q]
alerting: {alertmanagers: [{path_prefix: /%s, static_configs: [{targets: ['127.0.0.240:80']}]}]}
scrape_configs: [{job_name: j, static_configs: [{targets: ['127.0.0.240:80']}]}]
`, rules, name)}}
}

func TestOneRegionPages(t *testing.T) {
	a := atlas{sites: []site{pagingSite(t, "eu", ", {alert: OnlyEU, expr: m}"), pagingSite(t, "us", "")}}
	withRegions(t, a, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		var p pager
		defer p.serve(eu).Close()
		time.Sleep(20 * time.Second)
		always := []string{"eu: M eu", "eu: OnlyEU eu", "eu: OnlyEU us", "eu: Watchdog"}
		p.expect(w.t, append(always, "us: M us", "us: Watchdog")...)
		for _, f := range w.fleets {
			f.wantValue(1, `count(up{region=~"eu|us"}) + count(placed{region="moon"}) + count(go_goroutines{region=~"eu|us"})`, 5)
			f.wantValue(1, "count_over_time(r[10s] offset 1s)", 2) // The peer's results would add two.
		}
		us.contains("the alerts of eu", us.get(1, instant(`ALERTS{alertname="OnlyEU"}`, time.Now())), `"result":[]`)

		us.stop(1)
		us.start(1)
		time.Sleep(15 * time.Second)
		p.mu.Lock()
		if slices.Contains(p.pages, "eu: M us") {
			w.t.Error("eu has paged for a peer that only restarted")
		}
		p.mu.Unlock()

		us.kill(1)
		time.Sleep(time.Minute)
		p.expect(w.t, append(always, "eu: M us")...)
	})
}

func TestARegionPagesForAPeerWhoseAlertmanagerFails(t *testing.T) {
	all := pagingSite(t, "us", "")
	all.flags = append(all.flags, "--region.alerts=all")
	withRegions(t, atlas{sites: []site{pagingSite(t, "eu", ""), all}}, func(w *globe) {
		var p pager
		defer p.serve(w.region("eu")).Close()
		time.Sleep(20 * time.Second)
		p.expect(w.t, "eu: M eu", "eu: Watchdog", "us: M eu", "us: M us", "us: Watchdog")
		p.mu.Lock()
		p.down = "us"
		p.mu.Unlock()
		time.Sleep(40 * time.Second)
		p.expect(w.t, "eu: M eu", "eu: M us", "eu: Watchdog")
	})
}

func TestTheLimitsOfAPeerHoldUpNoQueue(t *testing.T) {
	tight := layout{file: allTenants, flags: []string{"--tenants.max=1", "--ingest.max-body-bytes=1KiB", "--ingest.max-decoded-bytes=1KiB"}}
	withRegions(t, atlas{sites: []site{{name: "eu", layout: layout{file: allTenants}}, {name: "us", layout: tight}}}, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		for _, name := range []string{"first", "second"} {
			eu.write(1, manySeries("m", 3, time.Now()), routedTenant, name)
			time.Sleep(3 * time.Second)
		}
		eu.write(1, manySeries("halved", 200, time.Now()))
		eu.demand(1, http.MethodPost, "/api/v1/otlp/v1/metrics", fmt.Sprintf(`{"resourceMetrics":[{"scopeMetrics":[{"metrics":[
			{"name":"otlp","gauge":{"dataPoints":[{"timeUnixNano":"%d","asDouble":7}]}}]}]}]}`, time.Now().UnixNano()),
			"Content-Type", "application/json")
		us.awaitText(1, "/api/v1/query?query=count(halved)%2Bsum(otlp)", `"207"]`)
		for _, f := range w.fleets {
			f.contains("the status", f.regions(1).Warnings, "us refused", "of the tenant second")
		}
	})
}

// Each region hears one replica first.
func TestRegionsElectTheirOwnReplicas(t *testing.T) {
	l := layout{file: pairFile + "\nregion: {tenants: '*: *'}"}
	sharded := l
	sharded.shards = []int{1, 1}
	withRegions(t, atlas{sites: []site{{name: "eu", layout: l}, {name: "us", layout: sharded}}}, func(w *globe) {
		w.region("us").share(false)
		eu, us := newPair(w.region("eu"), 1), newPair(w.region("us"), 1, 2)
		for range 3 {
			eu.expect(eu.run(1, "a", "b"), http.StatusNoContent, http.StatusAccepted)
			us.expect(us.run(1, "b", "a"), http.StatusNoContent, http.StatusAccepted)
		}
		time.Sleep(5 * time.Second)
		for _, f := range w.fleets {
			f.wantValue(1, `count(count_over_time(c{region=~"eu|us",prometheus_replica=""}[1h]) == 3)`, 2*pairSeries, routedTenant, pairTenant)
			f.wantValue(1, "count(c)", 2*pairSeries, routedTenant, pairTenant)
		}
	})
}

func TestSamplesCrossBetweenShardsAndLeaders(t *testing.T) {
	a := atlas{reference: true, sites: []site{
		{name: "eu", layout: layout{shards: []int{1}, spares: 1}}, {name: "us", layout: layout{shards: []int{3, 1}}},
	}}
	withRegions(t, a, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		us.share(false)
		write := func() {
			eu.insist(manySeries("m", 20, time.Now()), 1)
			time.Sleep(300 * time.Millisecond)
			us.insist(manySeries("m", 20, time.Now()), 4)
			time.Sleep(300 * time.Millisecond)
		}
		arrived := func() {
			w.t.Helper()
			eu.awaitSamples(1, instant("m[1h]", time.Now()))
			us.awaitSamples(4, instant("m[1h]", time.Now()))
		}
		write()
		eu.grow(1, 1, "replicas=1")
		write()
		arrived()
		time.Sleep(3 * time.Second)
		if e, u := eu.figure(receivedSamples, 1), us.figure(receivedSamples, us.leader(1)); e != 40 || u != 40 {
			w.t.Errorf("eu and us have received %v and %v samples", e, u)
		}
		if e, u := eu.sampleLag(2, "us"), us.sampleLag(4, "eu"); !(e < 2 && u < 2) {
			w.t.Errorf("the lags are %v and %v", e, u)
		}

		w.cut(eu, us, true)
		write()
		eu.await("the drain", func() bool { return eu.ask(1, http.MethodPost, commands+"drain?shard=2", "").code/100 == 2 })
		eu.awaitText(1, "/api/v1/status/cluster", "has yet to send its queue")
		us.kill(us.leader(placement.First))
		write()
		w.cut(eu, us, false)
		write()
		arrived()
		eu.await("the end of shard 2", func() bool { return eu.current().Shard(2).State == placement.Ended })
		us.await("a low lag", func() bool { return us.sampleLag(4, "eu") < 2 && eu.sampleLag(1, "us") < 2 })
		us.awaitRegionGaps(0)
	})
}
