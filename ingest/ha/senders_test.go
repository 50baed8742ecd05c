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
