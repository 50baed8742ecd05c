package rules

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/rules/definition"
)

// recordedAs queues ten minutes of recordings with one value, as an earlier run of the server has left them.
func (e *exporter) recordedAs(at time.Time, names ...string) {
	values := map[string]float64{}
	for _, name := range names {
		values[name] = float64(at.Unix())
	}
	for ago := 10 * time.Minute; ago > 0; ago -= 30 * time.Second {
		e.queue = append(e.queue, queuedScrape{at: time.Now().Add(-ago), values: values})
	}
}

//test:unraced
func TestADeadHostWithASharedNameWarns(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		returning := f.labelled("localhost:9100", bootTime, "agent", "alloy", "host", "a1")
		f.labelled("localhost:9100", bootTime, "agent", "alloy", "host", "a2").page[bootTime] = 2
		retired, windows := f.host("alloy", "retired"), f.labelled("windows", "windows_system_threads", "agent", "alloy")
		collector := f.collector("otel", "c1")
		f.collector("otel", "c2")
		f.hear(5)
		stopAll(returning, retired, windows, collector)
		f.hear(6.5, "firing HostDisappeared alloy/localhost:9100", "firing HostDisappeared alloy/retired",
			"firing HostDisappeared alloy/windows", "firing HostDisappeared otel/c1")
		f.wantSummary("localhost:9100 (a1) has stopped sending samples, while its agent's name alloy goes on. " +
			"Either the host was removed, or several senders share that name and the host is dead")
		f.retire("windows", 1)
		f.hear(5, "resolved HostDisappeared alloy/windows")
		f.downtime(20)
		f.hear(40) // The hosts' own samples are now older than any rule looks back.
		f.retire("retired", 1)
		returning.failing = true
		startAll(returning, collector)
		f.hear(1.5, "resolved HostDisappeared alloy/retired", "resolved HostDisappeared alloy/localhost:9100", "resolved HostDisappeared otel/c1")
		returning.removeByReload()
		f.hear(8)
	})
}

//test:unraced
func TestAHostThatHasPagedWarnsForADayOnceItsAgentsNameGoesOn(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		f.files = []string{definition.ServiceAlerts}
		f.reload()
		dead, neighbour, expiring := f.host("alloy", "dead"), f.host("alloy", "neighbour"), f.host("other", "expiring")
		stopAll(dead, neighbour, expiring)
		dead.recordedAs(time.Now().Add(-72*time.Hour), "builtin:host_silent", "builtin:target_silent")
		expiring.recordedAs(time.Now().Add(6*time.Minute-24*time.Hour), "builtin:target_disappeared")
		f.hear(5, "firing TargetDown alloy/dead", "firing HostDisappeared other/expiring")
		startAll(neighbour)
		f.hear(4, "resolved TargetDown alloy/dead", "firing HostDisappeared alloy/dead", "resolved HostDisappeared other/expiring")
		f.hear(65)
		f.wantSeries("time() - builtin:target_disappeared > 3600 < 4200", 1)
	})
}

//test:unraced
func TestNoFalseWarningForAHost(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		f.host("a", "kept")
		scraped, early := f.host("a", "scraped"), f.host("a", "retired")
		scraped.page[scrapeMark] = 2
		ending := []*exporter{
			scraped, early, f.redis("a", 1), f.labelled("spot", bootTime, "agent", "a", "ephemeral", "true"),
			f.host("a", "relabeled"), f.host("a", "named"), f.collector("a", "collector"),
		}
		rebooting, late := f.host("a", "rebooting"), f.host("a", "late")
		late.pace = 3
		var reloaded []*exporter
		for _, every := range []time.Duration{15 * time.Second, time.Minute, 2 * time.Minute, 150 * time.Second, 4 * time.Minute} {
			host := f.host("a", every.String())
			host.every = every
			reloaded = append(reloaded, host)
		}
		f.hear(11)
		stopAll(append(ending, rebooting)...)
		for _, host := range reloaded {
			host.removeByReload()
		}
		f.retire("retired", 1)
		relabeled, collector := f.labelled("relabeled", bootTime, "agent", "a", "env", "prod"), f.collector("a", "collector")
		collector.labels = labels.NewBuilder(collector.labels).Set("env", "prod").Labels()
		f.host("own-name", "named")
		f.hear(4)
		startAll(rebooting)
		f.hear(6)
		relabeled.page[bootTime] = 2
		f.downtime(15)
		f.hear(12)
	})
}

// The agent's next sign of life can be two minutes away when its host is missed.
//
//test:unraced
func TestALivingAgentThatScrapesRarelyPagesNobody(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		f.redis("a", 1).every = 2 * time.Minute
		var hosts []*exporter
		var want []string
		for phase := range 8 {
			hosts, want = append(hosts, f.host("a", fmt.Sprint(phase))), append(want, fmt.Sprint("firing HostDisappeared a/", phase))
		}
		f.hear(5)
		for _, host := range hosts {
			stopAll(host)
			f.pass(0.25)
		}
		f.hear(8, want...)
		f.wantSeries("last_over_time(builtin:target_silent[1h])", 0)
	})
}

//test:unraced
func TestOnlyUpKeepsAnAgentAlive(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		dead, lastJob := f.host("ci1", "ci1"), f.host("varve", "last-job")
		f.pushed("build", "ci_agent_connected", "agent", "ci1")
		f.pushed("varve", "anything", "agent", "varve")
		f.hear(5)
		stopAll(dead, lastJob)
		f.hear(6, "firing HostDown ci1/ci1", "firing HostDown varve/last-job")
	})
}
