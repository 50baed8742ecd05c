package ha

import (
	"fmt"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

func (n *node) with(label string) *node {
	n.query = "extra_label=" + label
	return n
}

func TestTeamsWithEqualPairLabelsElectApart(t *testing.T) {
	for _, pairLabels := range [][]string{{"cluster", "prometheus"}, {"prometheus"}, {"prometheus", "team"}} {
		for version := 1; version <= 2; version++ {
			n := newNode(t, func(o *Options) { o.PairLabels = pairLabels })
			n.version = version
			n.with("team=x").send("a", 0, 204)
			n.with("team=y").send("b", 0, 204)
			n.with("").send("c", 0, 204)
			n.restart()
			n.with("team=x").send("b", 15, 202)
			n.with("team=y").send("a", 15, 202)
			n.with("team=y").send("b", 30, 204)
			n.with("team=x").send("b", 50, 204) // The switch stores the buffered sample with its label.
			n.contains(n.elections(), `[{prometheus="p", team="x"}b {prometheus="p", team="y"}b {prometheus="p"}c ]`)
			n.contains(n.stored(), `team="x"}:[{at:0 value:97} {at:15000 value:98} {at:50000 value:98}]`,
				`team="y"}:[{at:0 value:98} {at:30000 value:98}]`)
			n.has("c0")
		}
	}
}

func TestAnExportersSeriesStayInTheirTeam(t *testing.T) {
	n := newNode(t, nil)
	x, y := external{"cx", "p", "a"}, external{"cy", "p", "a"}
	n.with("the.team=x").expect(x.own("up"), 204)
	n.with("the.team=y").expect(y.own("up"), 204)
	for range 2 {
		n.with("the.team=x").expect(x.envoy(0, 3), 204)
		n.with("the.team=y").expect(y.envoy(0, 3), 204)
		n.with("").expect(x.envoy(0, 3), 204)
		n.contains(n.elections(),
			`[{cluster="cx", prometheus="p", "the.team"="x"}a {cluster="cy", prometheus="p", "the.team"="y"}a {prometheus="p"}a ]`)
		n.restart()
	}
	n.contains(len(n.stored()), "11")
	n.contains(n.storedLabels(n.pairList()[0].Labels, false), `"the.team"="x"`)
}

func TestAForcedPairLabelIsNoExporters(t *testing.T) {
	n := newNode(t, nil)
	n.expect(external{"", "p", "a"}.own("up"), 204)
	n.with("cluster=x").expect(external{"", "p", "a"}.own("m"), 204)
	n.with("prometheus=q").expect(external{"", "p", "b"}.envoy(0, 3), 204)
	n.contains(n.elections(), `[{cluster="x", prometheus="p"}a {prometheus="p"}a {prometheus="q"}b ]`)
}

func TestASenderMayNameItsReplicaInItsURL(t *testing.T) {
	n := newNode(t, nil)
	n.with("replica=1").send("a", 0, 204)
	n.with("replica=2").send("a", 15, 202)
	n.has("a0")
}

func TestASeriesKeepsItsSeamWhenItsLabelBecomesForced(t *testing.T) {
	n := newNode(t, nil)
	own := one("a", 0, 15)
	own.Relabel(0, series.AppendLabels(nil, labels.FromStrings(series.MetricName, "m", "prometheus", "p", "replica", "a", "team", "x")))
	n.at(31)
	n.expect(own, 204)
	n.with("team=x").expect(one("b", 16, 31), 204)
	n.contains(n.stored(), `team="x"}:[{at:0 value:97} {at:15000 value:97} {at:31000 value:98}]`)
}

func TestRostersAreBounded(t *testing.T) {
	n := newNode(t, nil)
	for i := range 2 * PairsMax {
		n.roster(n.tenant, forced{others: fmt.Sprint(i)})
	}
	if got := len(n.rosters[n.tenant].byLabels); got != PairsMax+1 || n.roster(n.tenant, forced{}) == nil {
		t.Errorf("%d rosters, or none for senders without forced labels", got)
	}
	n.with("team=x").send("a", 0, 204)
	n.with("team=x").send("b", 0, 202)
	n.at(3600)
	n.sweep()
	if len(n.rosters) > 0 {
		t.Error("idle rosters stay")
	}
}
