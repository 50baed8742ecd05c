package rules

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

const (
	bootTime   = "node_boot_time_seconds"
	scrapeMark = "varve_scraped_target"
)

// labelled starts a target with one metric and further labels.
func (f *fleet) labelled(instance, metric string, pairs ...string) *exporter {
	e := f.add("", metric, instance, map[string]float64{metric: 1})
	all := labels.NewBuilder(e.labels)
	labels.FromStrings(pairs...).Range(func(l labels.Label) { all.Set(l.Name, l.Value) })
	e.labels = all.Labels()
	return e
}

// pushed is labelled for a sender without up.
func (f *fleet) pushed(instance, metric string, pairs ...string) *exporter {
	e := f.labelled(instance, metric, pairs...)
	e.unscraped = true
	return e
}

func (f *fleet) retire(host string, targets int) {
	f.t.Helper()
	retired, err := RetireHost(f.t.Context(), f.node, series.DefaultTenant, host, time.Now())
	if err != nil || len(retired) != targets {
		f.t.Errorf("retire %s: got %v (%v), want %d targets", host, retired, err, targets)
	}
}

//test:unraced
func TestADeadAgentPagesForEachHostOrOnce(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		// Results of rules carry the agent's name, and must not keep it alive.
		f.files = append(f.files, f.path("mine.yml"))
		f.writeFile("mine.yml", "{record: redis_seen, expr: 'max_over_time(redis_up[1d])'}")
		f.reload()
		redis := f.redis("a", 0)
		f.labelled("cache", "app", "agent", "a", "team", "shop").every = time.Minute
		f.labelled("windows:9182", "windows_system_threads", "env", "prod")
		f.host("e", "slow").every = 2 * time.Minute
		f.host("e", "quick")
		f.redis("e", 1)
		f.host("branch", "of-0.7.0").page[scrapeMark] = 1
		dying := f.exporters
		f.labelled("alive:9182", "windows_system_threads", "env", "prod")
		f.hear(10.25, "firing ServiceDown a/cache")
		stopAll(dying...)
		alerts := []string{"HostDown a/cache", "HostDown /windows:9182", "HostDown e/slow", "HostDown e/quick", "HostDown branch/of-0.7.0"}
		f.hear(8, allAs("firing", alerts)...)
		f.hear(65)
		f.downtime(10)
		f.hear(5)
		redis.page["redis_up"] = 1
		startAll(dying...)
		f.hear(3, allAs("resolved", append(alerts, "ServiceDown a/cache"))...)
	})
}

// The agents die at each phase of their scrapes and of the two groups.
//
//test:unraced
func TestADeadAgentPagesWithinSixMinutes(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		var phases [][]*exporter
		for phase := range 4 {
			name := fmt.Sprint(phase)
			minute, collector := f.host("m"+name, "host"), f.collector("c"+name, "c"+name)
			minute.every = time.Minute
			phases = append(phases, []*exporter{f.host("s"+name, "host"), f.host("", name), minute, collector})
			f.pass(0.25)
		}
		f.hear(11.25)
		for _, dying := range phases { // Each has just sent.
			stopAll(dying...)
			f.pass(0.25)
		}
		f.hear(3)
		f.pass(1.5)
		for phase := range phases {
			f.pass(0.25)
			f.wantSeries(fmt.Sprintf(`ALERTS{alertname="HostDown", alertstate="firing", agent=~".%d"}
				or ALERTS{alertname="HostDown", alertstate="firing", instance="%[1]d"}`, phase), 4)
		}
	})
}

//test:unraced
func TestOrdinaryChangesPageNobody(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		ending := []*exporter{
			f.labelled("replaced:9100", bootTime, "site", "eu"),
			f.labelled("localhost:9100", bootTime, "site", "eu"),
			f.labelled("drained", bootTime, "agent", "k8s", "pod", "x"),
			f.labelled("batch1", "nightly_etl"),
			f.labelled("spot", bootTime, "agent", "spot", "ephemeral", "true"),
			f.labelled("laptop", bootTime, "ephemeral", "true"),
			f.labelled("federated", bootTime, "agent", "source", "site", "us"),
			f.labelled("service", "app", "host", "unnamed"),
		}
		ending[6].page[scrapeMark] = 2
		server := f.labelled("replaced:9100", bootTime, "job", "node")
		server.page[scrapeMark] = 2
		successor := f.labelled("localhost:9100", bootTime, "agent", "new")
		f.labelled("kept", bootTime, "agent", "k8s", "pod", "y").every = time.Minute
		f.hear(5)
		ending[4].failing = true // A shutdown stops the exporter before the agent.
		f.hear(0.5)
		stopAll(ending...)
		f.hear(10, "firing HostDisappeared k8s/drained") // It has no stale marker.
		f.wantSeries("last_over_time(builtin:target_silent[1h])", 0)
		server.page[bootTime], successor.page[bootTime] = 2, 2
		f.downtime(10)
		f.hear(8)
	})
}

//test:unraced
func TestAnotherMachineWithTheSameAddressHidesNoHost(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		dead := f.labelled("localhost:9100", bootTime, "host", "a")
		f.labelled("localhost:9100", bootTime, "host", "b").page[bootTime] = 2
		f.hear(5)
		stopAll(dead)
		f.hear(6, "firing HostDown /localhost:9100")
		f.retire(`{host="a"}`, 1)
		f.hear(2, "resolved HostDown /localhost:9100")
	})
}

//test:unraced
func TestARetiredHostStaysRetiredUntilItSends(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		first, second, redis := f.host("a", "first:9100"), f.host("a", "second:9100"), f.redis("a", 0)
		renamed, early := f.host("old", "old"), f.host("early", "early")
		f.hear(5, "firing ServiceDown a/cache")
		stopAll(first, second, redis, renamed, early)
		f.host("new", "new")
		f.retire("early", 1)
		f.hear(12, "firing HostDown a/first:9100", "firing HostDown a/second:9100", "firing HostDown old/old")
		f.retire("first", 1)
		f.hear(2, "resolved HostDown a/first:9100")

		// An evaluation has read before the request, and writes after it.
		lastSample := float64(renamed.last.Unix())
		f.retire("old", 1)
		f.pass(0.25)
		late := map[string]float64{"builtin:host_silent": lastSample, "builtin:target_silent": lastSample}
		renamed.queue = []queuedScrape{{at: time.Now().Add(-time.Second), values: late}}
		f.retire("second:9100", 3)
		f.hear(7, "resolved HostDown old/old", "resolved HostDown a/second:9100", "resolved ServiceDown a/cache")
		f.downtime(10)
		f.hear(5)
		f.downtime(110)
		f.hear(3)

		startAll(renamed)
		f.hear(3)
		stopAll(renamed)
		f.hear(6, "firing HostDown old/old")
		for host, want := range map[string]error{"typo": ErrNoHost, "": ErrBadHost, "{a=": ErrBadHost, `{a=~".*"}`: ErrBadHost} {
			if _, err := RetireHost(f.t.Context(), f.node, series.DefaultTenant, host, time.Now()); !errors.Is(err, want) {
				f.t.Errorf("retire %q: got %v, want %v", host, err, want)
			}
		}
	})
}
