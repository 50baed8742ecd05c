package shardtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/series"
)

const (
	pairFile   = "ha: {replica-label: prometheus_replica, pair-labels: [prometheus], failover: 6s}"
	pairSeries = 16
	pairTenant = "team"
)

// pair is two senders that scrape counters of the true time every 2 s. The clock of b is a second ahead,
// and b speaks version 2.
type pair struct {
	*fleet
	began   time.Time
	entries []int // the nodes that get the requests in turn
	sent    int
	queues  map[string][]string
	paused  [2]float64 // the seconds from and to which the test has kept both from scraping
}

func newPair(f *fleet, entries ...int) *pair {
	return &pair{fleet: f, began: time.Now(), entries: entries, queues: map[string][]string{}}
}

// run lets some replicas scrape and send, and returns the last response of each.
func (p *pair) run(scrapes int, replicas ...string) (last []response) {
	for range scrapes {
		time.Sleep(2 * time.Second)
		last = nil
		for _, name := range replicas {
			last = append(last, p.send(name))
		}
	}
	return last
}

func (p *pair) send(name string) (r response) {
	at, encode, kind := time.Now(), remotewrite.AppendV1, "application/x-protobuf"
	if name == "b" {
		at = at.Add(time.Second)
		encode = remotewrite.AppendV2
		kind += ";proto=io.prometheus.write.v2.Request"
	}
	var b series.Batch
	for i := range pairSeries {
		b.AddSeries(labels.FromStrings(series.MetricName, "c", "i", strconv.Itoa(i), "prometheus", "k8s", "prometheus_replica", name))
		b.AddSample(at.UnixMilli(), 0, time.Since(p.began).Seconds()-float64(name[0]-'a')/10)
	}
	p.queues[name] = append(p.queues[name], string(snappy.Encode(nil, encode(nil, &b))))
	for len(p.queues[name]) > 0 {
		p.sent++
		r = p.ask(p.entries[p.sent%len(p.entries)], http.MethodPost, "/api/v1/write", p.queues[name][0], "Content-Type", kind, routedTenant, pairTenant)
		if r.code/100 != 2 {
			break
		}
		p.queues[name] = p.queues[name][1:]
	}
	return r
}

func (p *pair) expect(responses []response, codes ...int) {
	p.t.Helper()
	for i, r := range responses {
		if r.code != codes[i] {
			p.t.Fatalf("after %v: %v, want %v", time.Since(p.began), responses, codes)
		}
	}
}

// check expects each series once, without a reset and without a gap above so many seconds.
func (p *pair) check(node int, gap float64) {
	p.t.Helper()
	var answer struct {
		Data struct {
			Result []struct {
				Metric map[string]string
				Values [][2]json.Number
			}
		}
	}
	body := p.demand(node, http.MethodGet, instant("c[1h]", time.Now().Add(time.Minute)), "", routedTenant, pairTenant).body
	p.must(json.Unmarshal([]byte(body), &answer))
	if len(answer.Data.Result) != pairSeries || strings.Contains(body, "prometheus_replica") {
		p.t.Fatalf("%.1000s", body)
	}
	for _, s := range answer.Data.Result {
		before, was := float64(p.began.Unix()), 0.0
		for _, v := range append(s.Values, [2]json.Number{json.Number(fmt.Sprint(time.Now().Unix() + 1)), "1e9"}) {
			at, _ := v[0].Float64()
			value, _ := v[1].Float64()
			idle := max(min(at, p.paused[1])-max(before, p.paused[0]), 0)
			if value < was || at-before-idle > gap {
				p.t.Fatalf("%v has a reset or a gap before %v: %v", s.Metric, v, s.Values)
			}
			before = at
			was = value
		}
	}
}

func (p *pair) status(node int) string {
	return p.demand(node, http.MethodGet, "/api/v1/status/ha", "", routedTenant, pairTenant).body
}

func TestAPairOnOneNode(t *testing.T) {
	withFleet(t, layout{shards: []int{1}, reference: true, file: pairFile + "\nlimits: {default: {samples-per-second: 20, samples-burst: 32}}"}, func(f *fleet) {
		f.stop(1)
		p := newPair(f, reference)
		p.expect(p.run(2, "a", "b"), 204, 202)
		p.run(5, "b")
		p.expect(p.run(1, "a", "b"), 202, 204)
		f.restart(reference)
		f.contains("the status after a start", p.status(reference), `"elected":"b"`, `"previous":"a"`)
		p.expect(p.run(1, "a", "b"), 202, 204)
		p.run(6, "a")
		p.check(reference, 7.5)
		f.contains("another tenant", f.get(reference, "/api/v1/status/ha"), `"pairs":[]`)
	})
}

// Each node of a cluster stores the history of a standby, and of a pair that has not written yet.
func TestAnImportTakesNoPartInTheElection(t *testing.T) {
	withFleet(t, layout{shards: []int{3}, file: pairFile}, func(f *fleet) {
		p := newPair(f, 1, 2, 3)
		p.expect(p.run(1, "a", "b"), 204, 202)
		for node := 1; node <= 3; node++ {
			var b series.Batch
			for _, name := range []string{"k8s", "other"} {
				b.AddSeries(labels.FromStrings(series.MetricName, "old", "i", strconv.Itoa(node), "prometheus", name, "prometheus_replica", "b"))
				b.AddSample(time.Now().UnixMilli(), 0, 1)
			}
			body := string(snappy.Encode(nil, remotewrite.AppendV1(nil, &b)))
			r := f.ask(node, http.MethodPost, "/api/v1/write", body,
				"Content-Type", "application/x-protobuf", routedTenant, pairTenant, remotewrite.HeaderImport, "true")
			if r.code != http.StatusNoContent || r.header.Get(remotewrite.HeaderReplicaLabel) != "prometheus_replica" {
				t.Fatalf("node %d: %v", node, r)
			}
		}
		count := f.demand(1, http.MethodGet, instant(`count(old{prometheus_replica="b"})`, time.Now()), "", routedTenant, pairTenant)
		f.contains("the imported series", count.body, `"6"`)
		if status := p.status(1); strings.Contains(status, "other") {
			t.Errorf("an import has elected a replica: %s", status)
		}
	})
}

func TestAPairThroughAChangeOfLeader(t *testing.T) {
	withFleet(t, layout{shards: []int{3}, file: pairFile}, func(f *fleet) {
		p := newPair(f, 1, 2, 3)
		p.expect(p.run(2, "a", "b"), 204, 202)
		p.expect(p.run(4, "b"), 204)
		old := f.leader(1)
		p.paused[0] = float64(time.Now().UnixMilli()) / 1000
		f.kill(old) // It returns when the node has given up on its last writes.
		p.entries = []int{old%3 + 1, (old+1)%3 + 1}
		f.await("another leader", func() bool { return f.leader(1) != old })
		p.paused[1] = float64(time.Now().UnixMilli()) / 1000
		p.expect(p.run(2, "a", "b"), 202, 204)
		p.expect(p.run(4, "a"), 204)
		for _, node := range p.entries {
			f.contains("the status", p.status(node), `"elected":"a"`, `"switches":2`, `"name":"b"`)
		}
		p.check(p.entries[0], 7.5)
		p.run(4, "a")
		f.contains("the status after a kill", p.status(p.entries[0]), `"cause":"lost_buffer"`, "may not be filled")
	})
}

//test:raced
func TestAPairOverShardsAndHomes(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, file: pairFile}, func(f *fleet) {
		f.share(false)
		var home placement.Set
		home.Add(placement.NewHasher(pairTenant).Text([]byte(`{prometheus="k8s"}`)))
		f.give(home, 2, false)
		p := newPair(f, 1, 2, 2)
		last := p.run(2, "a", "b")
		p.expect(last, 204, 202)
		f.contains("the standby's counts", last[1].header, "Samples-Written:[16]")
		p.expect(p.run(4, "b"), 204)
		f.contains("the home", f.get(2, "/metrics"), "varve_ha_switches_total 1")
		f.give(home, 1, false)
		p.expect(p.run(2, "a", "b"), 202, 204)
		p.expect(p.run(4, "a"), 204)
		f.contains("the new home", f.get(1, "/metrics"), "varve_ha_switches_total 1")
		f.contains("the old home", f.get(2, "/metrics"), "varve_ha_pairs 0")
		f.give(home, 2, false) // The elected replica never reaches this home.
		p.expect(p.run(5, "b"), 204)
		f.contains("the status", p.status(1), `"elected":"b"`, `"switches":3`, `"name":"b"`)
		p.check(1, 7.5)
		first, second := f.tenantFigure("active_series", pairTenant, 1), f.tenantFigure("active_series", pairTenant, 2)
		if first == 0 || second == 0 || first+second != pairSeries {
			f.t.Errorf("the shards have %d and %d series", first, second)
		}
	})
}

func TestAStandbyFillsOverShards(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, file: "ha: {replica-label: prometheus_replica}"}, func(f *fleet) {
		f.share(false)
		var home placement.Set
		home.Add(placement.NewHasher(pairTenant).Text([]byte(`{prometheus="k8s"}`)))
		f.give(home, 2, false)
		p := newPair(f, 1, 2, 2)
		p.expect(p.run(3, "a", "b"), 204, 202)
		p.expect(p.run(8, "b"), 202)
		p.expect(p.run(5, "a", "b"), 204, 202)
		f.contains("the status", p.status(1), `"switches":0`, `"lagSeconds":0`, `"problems":[]`)
		p.check(1, 4.5)
	})
}

// The elected replica is away for less than failover, and the home changes meanwhile.
func TestABufferOutlastsItsHome(t *testing.T) {
	const file = "ha: {replica-label: prometheus_replica, failover: 60s}"
	for name, change := range map[string]func(f *fleet, leader int){
		"a stop":     func(f *fleet, leader int) { f.stop(leader) },
		"a handover": func(f *fleet, leader int) { f.member(leader).Abstain("a test") },
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, layout{shards: []int{3}, file: file}, func(f *fleet) {
				old := f.leader(1)
				p := newPair(f, old%3+1)
				p.expect(p.run(3, "a", "b"), 204, 202)
				p.expect(p.run(8, "b"), 202)
				change(f, old)
				f.await("another leader", func() bool { return f.leader(1) != old })
				p.expect(p.run(8, "a", "b"), 204, 202)
				p.check(old%3+1, 7.5)
				p.run(4, "a", "b")
				f.contains("the status", p.status(old%3+1), `"problems":[]`)
				f.contains("the gaps", f.get(old%3+1, "/api/v1/gaps"), `"gaps":[]`)
			})
		})
	}
}

func TestAHomeWithoutPairsSaysSo(t *testing.T) {
	flags := map[int][]string{1: {"--ha.replica-label=prometheus_replica"}}
	withFleet(t, layout{shards: []int{1, 1}, flagsOf: flags}, func(f *fleet) {
		f.give(placement.Range(0, placement.Slots), 2, false)
		f.contains("a write", newPair(f, 1).run(1, "a"), "503", "ha.replica-label")
		p := newPair(f, 2)
		p.expect(p.run(1, "a", "b"), 204, 204)
		f.contains("the status", p.status(2), `"label":"prometheus_replica","values":["a","b"]`, "set ha.replica-label to prometheus_replica")
		f.await("the notice", func() bool {
			return strings.Contains(f.get(2, "/api/v1/status/cluster").body, `"kind":"replica-label"`)
		})
		f.contains("the metric", f.get(2, "/metrics"), "varve_ha_unpaired_tenants 1")
	})
}
