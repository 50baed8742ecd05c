package ha

import (
	"fmt"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
)

// external has the external labels of a sender. A series' own cluster label takes the place of the sender's.
type external struct{ cluster, prometheus, replica string }

func (e external) add(b *series.Batch, name, cluster string) *series.Batch {
	b.AddSeries(labels.FromStrings(series.MetricName, name, "cluster", cluster, "prometheus", e.prometheus, "replica", e.replica))
	b.AddSample(start.UnixMilli(), 0, float64(e.replica[0]))
	return b
}

func (e external) own(name string) *series.Batch { return e.add(new(series.Batch), name, e.cluster) }

func (e external) envoy(from, to int) *series.Batch {
	b := new(series.Batch)
	for i := from; i < to; i++ {
		e.add(b, "envoy_rq_total", fmt.Sprint("c", i))
	}
	return b
}

func (n *node) elections() string {
	text := ""
	for _, p := range n.pairList() {
		text += p.Labels + p.Elected + " "
	}
	return "[" + text + "]"
}

func TestAnExportersLabelMakesNoPair(t *testing.T) {
	for _, version := range []int{1, 2} {
		n := newNode(t, nil)
		n.version = version
		a, b := external{"", "p", "a"}, external{"", "p", "b"}
		n.expect(a.envoy(0, 2500), 204)
		n.expect(b.envoy(0, 2500), 202)
		n.expect(a.own("up"), 204)
		n.expect(a.envoy(2500, 2501), 204)
		n.restart()
		n.expect(a.envoy(2501, 2502), 204)
		n.contains(n.elections(), `[{prometheus="p"}a ]`)
		n.contains(len(n.stored()), "2503")
	}
}

func TestAnExportersSeriesFollowTheirSender(t *testing.T) {
	for _, prometheus := range []string{"p", ""} {
		n := newNode(t, nil)
		a, b, c := external{"x", prometheus, "a"}, external{"x", prometheus, "b"}, external{"y", prometheus, "c"}
		n.expect(a.add(a.envoy(0, 1200), "up", "x"), 204)
		n.expect(b.own("up"), 202)
		n.expect(c.own("up"), 204)
		n.expect(b.envoy(0, 1200), 202)
		n.expect(a.envoy(7, 8), 204)
		n.expect(c.envoy(2000, 2100), 204)
		n.restart()
		n.expect(c.envoy(2100, 2200), 204)
		if pairs := n.pairList(); len(pairs) != 2 || len(n.stored()) != 1402 {
			t.Errorf("%d series in %s", len(n.stored()), n.elections())
		}
	}
}

func TestExternalClusterLabelsStaySeparatePairs(t *testing.T) {
	n := newNode(t, nil)
	n.expect(external{"", "p", "a"}.own("up"), 204)
	n.expect(external{"x", "p", "b"}.own("m"), 204) // It sends no up.
	n.expect(external{"y", "p", "a"}.own("up"), 204)
	proxied := external{"v", "p", "a"}.own("up")
	n.expect(external{"w", "p", "a"}.add(proxied, "up", "w"), 204)
	n.restart()
	proxied = external{"x", "p", "a"}.own("m")
	n.expect(external{"y", "p", "a"}.add(proxied, "m", "y"), 202)
	n.contains(n.elections(), `[{cluster="v", prometheus="p"}a {cluster="w", prometheus="p"}a {cluster="x", prometheus="p"}b `+
		`{cluster="y", prometheus="p"}a {prometheus="p"}a ]`)
	n.contains(n.stored(), `"m", cluster="x", prometheus="p"}:[{at:0 value:98}]`, `"m", cluster="y"`)
}

// federated has series with the prometheus labels of other servers.
func (e external) federated(name string, from, to int) *series.Batch {
	b := new(series.Batch)
	for i := from; i < to; i++ {
		external{e.cluster, fmt.Sprint("q", i), e.replica}.add(b, name, e.cluster)
	}
	return b
}

func TestAnExportersPrometheusLabelMakesNoPair(t *testing.T) {
	for _, a := range []external{{"x", "p", "a"}, {"", "p", "a"}, {"x", "", "a"}} {
		n := newNode(t, nil)
		b := external{a.cluster, a.prometheus, "b"}
		n.expect(a.own("up"), 204)
		n.expect(b.own("up"), 202)
		n.expect(a.federated("m", 0, 1200), 204)
		n.expect(b.federated("m", 0, 1200), 202)
		n.expect(a.federated("m", 7, 8), 204)
		n.restart()
		n.expect(a.federated("m", 1200, 1300), 204)
		if len(n.pairList()) != 1 || len(n.stored()) != 1301 {
			t.Errorf("%v: %d series in %.200s", a, len(n.stored()), n.elections())
		}
	}
}

func TestFederatedSeriesAreNotLost(t *testing.T) {
	n := newNode(t, nil)
	var rows kv.Batch
	for i := range 890 { // They spare the test as many elections.
		k := keyspace.AppendString(tenantPrefix(n.tenant), fmt.Sprintf(`{prometheus="r%d"}`, i))
		rows.Set(k, fmt.Appendf(nil, `{"replica":"r","renewed":%d,"proven":true}`, start.UnixMilli()))
	}
	n.must(n.store.Apply(&rows, kv.Sync))
	a := external{"", "p", "a"}
	n.expect(a.federated("m", 0, 1100), 204)
	n.expect(a.own("up"), 204)
	n.expect(a.federated("up", 0, 1100), 204)
	n.restart()
	n.expect(a.federated("up", 1000, 1200), 204)
	n.expect(external{"", "new", "a"}.own("up"), 204)
	n.contains(len(n.stored()), "2302")
	n.contains(len(n.pairList()), "902")
}

func TestAGuessEndsWhenItsSenderIsKnown(t *testing.T) {
	n := newNode(t, nil)
	a, b := external{"", "p", "a"}, external{"", "p", "b"}
	n.expect(a.envoy(0, 1), 204)
	n.expect(b.own("up"), 204)
	n.expect(a.own("up"), 202)
	for range 2 {
		n.expect(a.envoy(0, 1), 202)
		n.expect(b.envoy(0, 1), 204)
		n.restart()
		n.expect(a.own("up"), 202)
	}
}

func TestARowLearnsOfItsUp(t *testing.T) {
	n := newNode(t, nil)
	a := external{"x", "p", "a"}
	n.expect(a.own("m"), 204)
	n.contains(n.pairList(), "Basis:guess")
	n.expect(a.own("up"), 204)
	for _, c := range n.sweep() {
		_, err := n.askRow(t.Context(), c)
		n.must(err)
	}
	n.restart()
	n.contains(n.pairList(), "Basis:up")
}

// Another cluster has a replica with the name of a. Both replicas must still meet in one pair.
func TestReplicasAgreeOnThePairOfAnExportersSeries(t *testing.T) {
	n := newNode(t, nil)
	a, b := external{"x", "p", "a"}, external{"x", "p", "b"}
	n.expect(b.own("up"), 204)
	n.expect(a.own("up"), 202)
	n.expect(external{"y", "p", "a"}.own("up"), 204)
	n.expect(a.envoy(0, 2), 204)
	n.expect(b.envoy(0, 2), 202)
}

// A proxy mixes the new cluster w into the requests of v. The pair of w elects the other replica.
func TestASeriesMovesToAnotherPairWithASeam(t *testing.T) {
	n := newNode(t, nil)
	scrape := func(b *series.Batch, name, cluster, replica string, second int) *series.Batch {
		b.AddSeries(labels.FromStrings(series.MetricName, name, "cluster", cluster, "prometheus", "p", "replica", replica))
		b.AddSample(start.UnixMilli()+int64(second)*1000, 0, float64(replica[0]))
		return b
	}
	n.during(0, 200, func(s int) {
		if replica := map[int]string{0: "a", 2: "b"}[s%15]; replica != "" {
			b := scrape(new(series.Batch), "up", "v", replica, s)
			if s == 62 { // The queue of b was stuck.
				scrape(scrape(b, "m", "w", "b", 32), "m", "w", "b", 47)
			}
			if s >= 62 {
				scrape(b, "up", "w", replica, s)
			}
			if s != 32 && s != 47 {
				scrape(b, "m", "w", replica, s)
			}
			n.accept(b)
		}
	})
	n.contains(n.elections(), `[{cluster="v", prometheus="p"}a {cluster="w", prometheus="p"}b ]`)
	var got []int64
	for _, p := range n.stored()[`{__name__="m", cluster="w", prometheus="p"}`] {
		got = append(got, p.at/1000)
	}
	n.contains(got, "[0 15 30 45 60 77 92 107 122 137 152 167 182 197]")
}

func TestARestartIsNoMove(t *testing.T) {
	n := newNode(t, nil)
	n.during(0, 20, func(s int) {
		if s == 10 {
			n.restart()
		}
		b := add(new(series.Batch), "up", "a", s, 1)
		b.AddSeries(labels.FromStrings(series.MetricName, "falling", "cluster", "envoy", "prometheus", "p", "replica", "a"))
		b.AddSample(n.now().UnixMilli(), 0, float64(-s))
		n.expect(b, 204)
	})
	n.contains(len(n.stored()[`{__name__="falling", cluster="envoy", prometheus="p"}`]), "21")
}

func TestOtherPairLabelsCountAsTheyAre(t *testing.T) {
	n := newNode(t, func(o *Options) { o.PairLabels = []string{"cluster"} })
	n.expect(external{"", "p", "a"}.envoy(0, 2), 204)
	n.contains(n.elections(), `[{cluster="c0"}a {cluster="c1"}a ]`)
}

// Release 0.3.0 has stored an election for each of an exporter's values.
func TestAnExportersElectionsLockNoSenderOut(t *testing.T) {
	n := newNode(t, nil)
	var rows kv.Batch
	for i := range PairsMax {
		k := keyspace.AppendString(tenantPrefix(n.tenant), fmt.Sprintf(`{cluster="c%d", prometheus="p"}`, i))
		rows.Set(k, fmt.Appendf(nil, `{"replica":"a","renewed":%d}`, start.UnixMilli()))
	}
	n.must(n.store.Apply(&rows, kv.Sync))
	a := external{"", "p", "a"}
	n.expect(external{"", "p", "b"}.envoy(0, 10), 202)
	n.expect(a.envoy(990, 1200), 204)
	n.expect(a.own("up"), 204)
	n.expect(external{"x", "q", "a"}.own("up"), 204)
	n.contains(len(n.stored()), "212")
}

func TestTheElectedReplicaAllocatesNothingPerSample(t *testing.T) {
	n := newNode(t, nil)
	a := external{"", "p", "a"}
	body := n.encode(a.envoy(0, 2000))
	least := 2000.0
	for range 10 { // A pool may lose what it holds.
		least = min(least, testing.AllocsPerRun(1, func() { n.post(body) }))
	}
	if least > 200 {
		t.Errorf("%v allocations for 2000 samples", least)
	}
}
