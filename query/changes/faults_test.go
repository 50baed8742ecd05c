package changes

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/varve-db/varve/internal/seeds"
)

// fault multiplies signals of the series that have the victim's values of some labels.
type fault struct {
	name, query string
	where       []string
	effects     map[string]float64
	brief       bool
	gradual     bool
	// explains says that the victim must be among the first three label values. metric must be among the first three
	// metrics, with the victim's labels. named replaces the victim's labels in both.
	explains bool
	metric   string
	named    []map[string]string
}

const (
	errorRatio = `sum(rate(http_requests_total{job="shop",code=~"5.."}%[1]s)) / sum(rate(http_requests_total{job="shop"}%[1]s))`
	p99        = `histogram_quantile(0.99, sum by (le) (rate(http_seconds_bucket%s)))`
	p90ByRoute = `histogram_quantile(0.9, sum by (le, route) (rate(http_seconds_bucket%s))) > 0.3`
	meanTime   = `1000 * (sum(rate(http_seconds_sum%[1]s)) / sum(rate(http_seconds_count%[1]s)))`
	throughput = `sum(rate(http_requests_total%s))`
	dbP95      = `histogram_quantile(0.95, sum(rate(db_seconds%s)))`
)

type factors = map[string]float64

var (
	onePod  = []string{"pod"}
	oneNode = []string{"node"}
	oneZone = []string{"zone"}
	faults  = []fault{
		{name: "errors of a pod", query: errorRatio, where: onePod, effects: factors{"errors": 100}, explains: true},
		{name: "errors of a route", query: errorRatio, where: []string{"route"}, effects: factors{"errors": 15}, explains: true},
		{name: "errors of a route in a pod", query: errorRatio, where: []string{"pod", "route"}, effects: factors{"errors": 200}, explains: true},
		{name: "a brief burst of errors in a zone", query: errorRatio, where: oneZone, effects: factors{"errors": 20}, brief: true, explains: true},
		{name: "a new status code", query: throughput, effects: factors{"rejected": 1.5}, explains: true, named: []map[string]string{{"code": "429"}}},
		{name: "a slow track", query: p90ByRoute, where: []string{"track"}, effects: factors{"latency": 2.5}, explains: true},
		{name: "a throttled pod", query: p99, where: onePod, effects: factors{"latency": 5, "throttled": 20}, explains: true,
			metric: "throttled_seconds_total"},
		{name: "a node loses packets", query: meanTime, where: oneNode, effects: factors{"latency": 3, "retransmits": 10}, explains: true,
			metric: "tcp_retransmits"},
		{name: "a slow database", query: p99, where: []string{"db"}, effects: factors{"latency": 1.6, "db": 4}, metric: "db_seconds"},
		{name: "a database is slow from a zone", query: dbP95, where: []string{"db", "zone"}, effects: factors{"db": 5}, explains: true},
		{name: "a pod is down", query: throughput, where: onePod, effects: factors{"down": 0}, metric: "up"},
		{name: "a zone gets no traffic", query: throughput, where: oneZone, effects: factors{"traffic": 0.1}, explains: true},
		{name: "a crash loop", query: errorRatio, where: onePod, effects: factors{"restart": 2, "errors": 30}, metric: "process_start_time_seconds"},
		{name: "a memory leak", query: p99, where: onePod, effects: factors{"memory": 2.5, "latency": 1.5}, gradual: true, metric: "memory_bytes"},
		{name: "a cold cache", query: meanTime, effects: factors{"misses": 5, "latency": 1.5}, metric: "cache_misses_total"},
		{name: "an exhausted pool", query: p99, where: oneNode, effects: factors{"pool": 0, "latency": 3}, metric: "pool_idle"},
		{name: "a rollout", query: errorRatio, where: []string{"track"}, effects: factors{"rollout": 2, "errors": 10}, metric: "build_info",
			named: []map[string]string{{"version": "1.1"}, {"version": "1.0"}}},
		{name: "a stalled sync", query: errorRatio, where: oneZone, effects: factors{"stall": 2, "errors": 5}, metric: "sync_timestamp_seconds"},
		{name: "long pauses", query: `max(queue_length) + 0 * scalar(sum(rate(up%s)))`, where: onePod, effects: factors{"gc": 8, "queue": 6},
			explains: true, metric: "gc_seconds"},
		{name: "a rush on the slow route", query: meanTime, where: []string{"route"}, effects: factors{"traffic": 4}, explains: true},
	}
)

// found reports whether a fault's cause is among the first three, by exactly its labels.
func (f *fleet) found(r *Report) bool {
	wanted := f.fault.named
	if wanted == nil {
		wanted = []map[string]string{f.victim}
	}
	among := func(list []*Finding, metric string) bool {
		return slices.ContainsFunc(list[:min(len(list), 3)], func(x *Finding) bool {
			return x.Metric == metric && !x.Daily && slices.ContainsFunc(wanted, func(w map[string]string) bool { return maps.Equal(w, x.Labels) })
		})
	}
	return (!f.fault.explains || among(r.Labels, "")) && (f.fault.metric == "" || among(r.Metrics, f.fault.metric))
}

func describe(r *Report) string {
	var text strings.Builder
	for _, f := range slices.Concat([]*Finding{r.Expression}, r.Labels, r.Metrics) {
		if f != nil {
			fmt.Fprintf(&text, "\n  %.2f %s %s %v %s from %.3g to %.3g, z %.1f, share %v, daily %v",
				f.Score, f.Metric, f.Form, f.Labels, f.Kind, f.Before, f.During, f.change.z, f.Share, f.Daily)
		}
	}
	return fmt.Sprint(text.String(), "\n  step ", r.Step, r.Notes)
}

// eachSeed runs one small fleet, or with VARVE_CHANGES_SEEDS as many of 100 pods.
func eachSeed(t *testing.T, test func(t *testing.T, seed uint64, pods int)) {
	first := seeds.Of(t)
	n, _ := strconv.Atoi(os.Getenv("VARVE_CHANGES_SEEDS"))
	if n == 0 {
		test(t, first, 12)
	}
	for seed := first; seed < first+uint64(n); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { test(t, seed, 100) })
	}
}

func everyOtherIfShort[T any](all []T) (some []T) {
	for i, one := range all {
		if i%2 == 0 || !testing.Short() {
			some = append(some, one)
		}
	}
	return some
}

//test:unraced
func TestPlantedFaultsAreFound(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64, pods int) {
		found, tried := 0, everyOtherIfShort(faults)
		for _, planted := range tried {
			t.Run(planted.name, func(t *testing.T) {
				f := newFleet(t, seed, pods, planted)
				if report := f.search(); f.found(report) {
					found++
				} else {
					t.Logf("missed %v:%s", f.victim, describe(report))
				}
			})
		}
		t.Logf("found %d of %d", found, len(tried))
		if 20*found < 18*len(tried) {
			t.Fail()
		}
	})
}

func TestHealthyFleetsReportLittle(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64, pods int) {
		findings := 0
		queries := everyOtherIfShort([]string{errorRatio, p99, throughput, dbP95})
		for i, query := range queries {
			t.Run(fmt.Sprint(i), func(t *testing.T) {
				report := newFleet(t, seed, pods, fault{name: query, query: query}).search()
				fresh := slices.DeleteFunc(slices.Concat(report.Labels, report.Metrics), func(f *Finding) bool { return f.Daily })
				if findings += len(fresh); len(fresh) > 0 {
					t.Log(describe(report))
				}
				if !slices.ContainsFunc(report.Metrics, func(f *Finding) bool { return f.Metric == "backup_bytes_total" && f.Daily }) {
					t.Errorf("the daily backup is not known as such:%s", describe(report))
				}
			})
		}
		t.Logf("%d findings in %d healthy fleets", findings, len(queries))
		if findings > len(queries) {
			t.Fail()
		}
	})
}
