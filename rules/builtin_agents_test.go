package rules

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

// labelled starts a target with one metric and further labels. A Varve agent's own metrics have no up.
func (f *fleet) labelled(instance, metric string, pairs ...string) *exporter {
	e := f.add("", metric, instance, map[string]float64{metric: 1})
	all := labels.NewBuilder(e.labels)
	labels.FromStrings(pairs...).Range(func(l labels.Label) { all.Set(l.Name, l.Value) })
	e.labels = all.Labels()
	e.unscraped = metric == varveAgent
	return e
}

const varveAgent = "varve_forward_queue_bytes"

//test:unraced
func TestAnAgentWithoutANodeExporterPagesOnce(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		redis := f.redis("a", 0)
		f.labelled("cache", "app", "agent", "a", "team", "shop").every = time.Minute
		f.labelled("localhost:1", "app", "host", "b")
		f.labelled("of-varve", "app", "site", "c")
		f.labelled("varve", varveAgent, "site", "c")
		f.labelled("of-prometheus", "app", "site", "d")
		f.labelled("of-prometheus", "prometheus_ready", "site", "d")
		f.labelled("windows:9182", "windows_system_threads", "env", "prod")
		f.host("e", "slow").every = 2 * time.Minute
		f.redis("e", 1)
		dying := f.exporters
		f.labelled("alive:9182", "windows_system_threads", "env", "prod")
		f.labelled("windows:3389", "probe_success", "env", "prod")
		f.hear(10.25, "firing ServiceDown a/cache")
		stopAll(dying...)
		alerts := []string{"HostDown a/cache", "HostDown /localhost:1", "HostDown /of-varve", "HostDown /of-prometheus",
			"HostDown /windows:9182", "HostDown e/slow"}
		f.hear(8, allAs("firing", alerts)...)
		f.hear(65)
		f.downtime(10)
		f.hear(5)
		redis.page["redis_up"] = 1
		startAll(dying...)
		f.hear(3, allAs("resolved", append(alerts, "ServiceDown a/cache"))...)
	})
}

//test:unraced
func TestTheOnlyAgentPagesUntilItSendsAnyTarget(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		pod := f.labelled("old", "app", "pod", "old")
		f.host("", "server").page["varve_scraped_target"] = 1
		f.hear(5)
		stopAll(pod)
		f.hear(6.5, "firing HostDown /old")
		f.hear(10)
		f.labelled("new", "app", "pod", "new")
		f.hear(2, "resolved HostDown /old")
	})
}

//test:unraced
func TestNoFalsePageForAJobThatEndsWithoutMarkers(t *testing.T) {
	// Each target is its instance, its metric and its further labels.
	for name, c := range map[string]struct{ removed, kept []string }{
		"a pod":                       {[]string{"x", "app", "agent", "a", "pod", "x"}, []string{"y", "app", "agent", "a", "pod", "y"}},
		"a job with a label":          {[]string{"localhost:1", "app", "host", "a", "team", "x"}, []string{"localhost:2", "app", "host", "a"}},
		"a job of another host":       {[]string{"db:1", "app", "host", "db"}, []string{"web:1", "app", "host", "web"}},
		"the agent's own job":         {[]string{"localhost:1", "prometheus_ready", "app", "prometheus"}, []string{"web:1", "app"}},
		"the last job of Varve":       {[]string{"web:1", "app"}, []string{"varve", varveAgent}},
		"a node job without labels":   {[]string{"web:9100", "node_boot_time_seconds"}, []string{"web:9121", "app"}},
		"the server takes a job over": {[]string{"web:1", "app", "site", "a"}, []string{"web:1", "varve_scraped_target", "job", "app"}},
	} {
		t.Run(name, func(t *testing.T) {
			simulateFleet(t, func(f *fleet) {
				removed := f.labelled(c.removed[0], c.removed[1], c.removed[2:]...)
				kept := f.labelled(c.kept[0], c.kept[1], c.kept[2:]...)
				kept.every = time.Minute
				f.hear(5)
				stopAll(removed)
				f.hear(10)
				f.wantSeries("last_over_time(builtin:target_silent[1h])", 0)
				f.downtime(10)
				f.hear(8)
			})
		})
	}
}
