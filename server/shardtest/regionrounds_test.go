package shardtest

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
)

// isSeam reports whether a gap lies between two regions' results. That depends on the paths of their rule files.
func isSeam(g gap.Gap) bool { return strings.HasSuffix(g.Source, ", seams") && len(g.Names) > 0 }

// recordOnce lets each region write one result of a rule, and removes the rule at once.
func (w *globe) recordOnce(metric, expr string) {
	group := fmt.Sprintf("{name: %s, interval: 1s, rules: [{record: %[1]s, expr: '%s'}]}", metric, expr)
	for _, f := range w.fleets {
		f.demand(1, http.MethodPost, "/config/v1/rules/"+f.outpost.name, group)
	}
	time.Sleep(time.Second)
	for _, f := range w.fleets {
		f.demand(1, http.MethodDelete, "/config/v1/rules/"+f.outpost.name, "")
	}
	time.Sleep(300 * time.Millisecond) // The round may still wait for the peer.
}

func TestAScheduleIsStoredBeforeItsFirstResult(t *testing.T) {
	l := layout{flags: []string{"--rules.enable-api"}}
	withEUAndUS(t, l, l, func(w *globe, eu, us *fleet) {
		time.Sleep(5 * time.Second)
		metrics := []string{"first", "second", "third"}
		for _, metric := range metrics {
			w.recordOnce(metric, "vector(1)")
		}
		eu.restart(1)
		us.restart(1)
		time.Sleep(5 * time.Second)
		eu.copyFrom(us, "")
		for _, metric := range metrics {
			us.sums(metric, 1)
			eu.sums(metric, 1)
		}
		eu.awaitRegionGaps(0)
	})
}

func TestTheResultsOfARemovedRuleNameOnlySharedTenants(t *testing.T) {
	const private = "kunde"
	a := atlas{tap: true, sites: []site{
		{name: "eu", layout: layout{flags: []string{"--rules.enable-api"}, file: "region: {tenants: 'default: *; " + private + ": eu'}"}},
		{name: "us", layout: layout{flags: []string{"--rules.enable-api"}}},
	}}
	withRegions(t, a, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		time.Sleep(5 * time.Second)
		eu.sample(`varve_tenant_active_series{tenant="`+private+`"}`, 1, time.Now())
		w.recordOnce("usage", "varve_tenant_active_series")
		eu.sums("usage", 1)
		us.copyFrom(eu, "")
		us.sums("usage", 0)
		us.awaitRegionGaps(0, "refill lost eu, withheld")
		if bytes.Contains(w.crossed(eu, us), []byte(private)) {
			w.t.Error("the name has crossed the link")
		}
	})
}

func TestRulesStoreTheirSchedulesWhileAShardIsAway(t *testing.T) {
	onlyLong(t, true)
	l := layout{flags: []string{"--rules.enable-api"}}
	sharded := l
	sharded.shards = []int{1, 1}
	withEUAndUS(t, sharded, l, func(w *globe, eu, us *fleet) {
		// The rules have results for three seconds of the first shard's absence.
		const group = "{name: g%d, interval: 1s, rules: [{record: r%[1]d, labels: {i: i%[1]d}, " +
			"expr: 'vector(1) and vector(time()) >= %d < %[2]d + 3'}]}"
		eu.put("m", 0)
		begin := time.Now().Add(40 * time.Second)
		for n := range 24 {
			f := w.fleets[n/12]
			f.demand(1, http.MethodPost, "/config/v1/rules/"+f.outpost.name, fmt.Sprintf(group, n%12, begin.Unix()))
		}
		time.Sleep(10 * time.Second)
		eu.stop(1)
		time.Sleep(time.Until(begin) + 10*time.Second)
		eu.start(1)
		eu.awaitReady(1)
		time.Sleep(5 * time.Second)
		for _, f := range w.fleets {
			f.demand(1, http.MethodDelete, "/config/v1/rules/"+f.outpost.name, "")
		}
		eu.restart(2)
		time.Sleep(20 * time.Second)
		results := func(n int) string { return fmt.Sprintf("count_over_time(r%d[1h])", n) }
		var whole []int
		for n := range 12 {
			if strings.Contains(eu.get(1, instant(results(n), time.Now())).body, `"3"]`) {
				whole = append(whole, n)
			}
		}
		if len(whole) == 0 {
			w.t.Fatal("no rule has gone on without the first shard")
		}
		eu.copyFrom(us, "")
		for _, n := range whole {
			eu.wantValue(1, results(n), 3)
		}
	})
}

// The round finds no input at first. A new shard makes the region repeat it.
func TestACopyWaitsForARoundThatIsRepeated(t *testing.T) {
	l := layout{flags: []string{"--rules.enable-api"}}
	growing := l
	growing.shards = []int{1}
	growing.spares = 1
	withEUAndUS(t, growing, l, func(_ *globe, eu, us *fleet) {
		us.demand(1, http.MethodPost, "/config/v1/rules/us",
			"{name: g, interval: 1s, rules: [{record: r, expr: vector(2)}, {record: idle, expr: vector(1)}]}")
		time.Sleep(5 * time.Second)
		eu.demand(1, http.MethodPost, "/config/v1/rules/eu",
			"{name: g, interval: 20s, rules: [{record: r, expr: m}, {record: idle, expr: none}, {record: ran, expr: vector(1)}]}")
		eu.await("a round", func() bool { return strings.Contains(eu.get(1, instant("ran", time.Now())).body, `"1"]`) })
		round := time.Now()
		time.Sleep(2 * time.Second)
		eu.demand(1, http.MethodPost, fmt.Sprint(copyPath, "?from=us&start=", round.Add(-time.Hour).Unix()), "")
		time.Sleep(time.Second)
		eu.sample("m", 1, round.Add(-time.Second))
		eu.grow(1, 1, "replicas=1&history=all")
		time.Sleep(20 * time.Second)
		until := round.Add(2 * time.Second)
		eu.contains("the repeated round", eu.get(1, instant("min_over_time(r[3s])", until)), `"1"]`)
		eu.contains("the results after it", eu.get(1, instant("count_over_time(r[2s]) or vector(0)", until)), `"0"]`)
		eu.contains("the results of empty rounds", eu.get(1, instant("count_over_time(idle[5s])", until)), `"5"]`)
		eu.contains("the copy", eu.get(1, copyPath), `"state":"done"`)
	})
}

func TestAHistoryWithoutSchedulesNamesOnlySharedTenants(t *testing.T) {
	withInstallations(t, func(w *globe, eu, us *fleet) {
		eu.demand(1, http.MethodPost, "/api/v1/import/prometheus", "m 1", orgIDHeader, "kunde")
		eu.sample(`usage{tenant="kunde"}`, 1, time.Now())
		eu.sample(`usage{tenant="customer"}`, 2, time.Now())
		w.join(eu, us)
		us.contains("the copy", us.copyFrom(eu, ""), "name a tenant")
		us.sums("usage", 2)
		us.awaitRegionGaps(0, "refill lost eu, withheld")
	})
}

func TestAQueryOffsetAfterACopyDoublesNoRound(t *testing.T) {
	l := layout{flags: []string{"--rules.enable-api"}}
	withEUAndUS(t, l, l, func(_ *globe, eu, us *fleet) {
		const group = "{name: g, interval: 1s, query_offset: %ds, rules: [{record: r, expr: vector(1)}]}"
		time.Sleep(5 * time.Second)
		us.demand(1, http.MethodPost, "/config/v1/rules/us", fmt.Sprintf(group, 0))
		time.Sleep(10 * time.Second)
		copied := time.Now().Add(-time.Second)
		eu.copyFrom(us, "")
		eu.demand(1, http.MethodPost, "/config/v1/rules/eu", fmt.Sprintf(group, 7))
		time.Sleep(20 * time.Second)
		for _, until := range []time.Time{copied, copied.Add(12 * time.Second)} {
			eu.contains("the rounds", eu.get(1, instant("count_over_time(r[5s])", until)), `"5"]`)
		}
	})
}

func TestSlowResultsOfUnknownSchedulesNeedForce(t *testing.T) {
	withInstallations(t, func(w *globe, eu, us *fleet) {
		at := time.Now().Add(-5 * time.Hour)
		eu.sample("slow", 1, at)
		us.sample("slow", 10, at.Add(time.Hour))
		eu.sample("slow", 1, at.Add(4*time.Hour))
		eu.sample("sent", 1, at.Add(time.Hour))
		us.sample("sent", 1, at.Add(time.Hour))
		us.sample("sent", 1, at.Add(80*time.Minute))
		w.join(eu, us)
		order := fmt.Sprint(copyPath, "?from=us&start=", at.Add(time.Minute).Unix(), "&end=", at.Add(2*time.Hour).Unix())
		eu.demand(1, http.MethodPost, order, "")
		time.Sleep(5 * time.Second)
		eu.contains("the results", eu.get(1, instant("sum_over_time(slow[1d])", time.Now())), `"2"]`, "may repeat a rule")
		eu.sums("sent", 2)
		eu.demand(1, http.MethodPost, order+"&force=true", "")
		time.Sleep(5 * time.Second)
		eu.contains("the samples", eu.get(1, instant("sum_over_time(slow[1d])", time.Now())), `"12"]`)
	})
}
