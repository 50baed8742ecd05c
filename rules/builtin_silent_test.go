package rules

import (
	"testing"
	"time"

	"github.com/varve-db/varve/rules/definition"
)

//test:unraced
func TestASilentHostPagesOnceAndKeepsItsAlerts(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		host, redis, twin := f.host("a", "localhost"), f.redis("a", 0), f.redis("b", 0)
		f.host("b", "localhost")
		host.page[`node_md_disks_required{device="md0"}`], host.page[`node_md_disks{device="md0",state="active"}`] = 3, 1
		f.hear(7, "firing ServiceDown a/cache", "firing ServiceDown b/cache", "firing HostRAIDDegraded a/localhost")
		stopAll(host, redis)
		f.hear(6.5, "firing HostDown a/localhost")
		twin.page["redis_up"] = 1
		f.hear(70, "resolved ServiceDown b/cache")
		f.downtime(20)
		f.hear(10)
		f.wantSeries("builtin:target_silent", 2)
		f.wantSummary("localhost (a) has stopped sending samples")
		f.wantSummary("md0 on localhost (a) lacks 2 of its disks")
		redis.page["redis_up"] = 1
		startAll(host, redis)
		f.hear(2, "resolved HostDown a/localhost", "resolved ServiceDown a/cache")
		host.removeByReload()
		f.hear(65, "resolved HostRAIDDegraded a/localhost")
		f.wantSeries("builtin:target_silent", 0)
	})
}

//test:unraced
func TestEachKindOfSilentHostPages(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		minute, twoMinutes := f.host("a", "1m"), f.host("b", "2m")
		minute.every, twoMinutes.every = time.Minute, 2*time.Minute
		clean, cleanRedis := f.host("c", "clean"), f.redis("c", 1)
		unlabelled, neighbour := f.host("", "unlabelled"), f.host("", "neighbour")
		lost, rebooted := f.labelled("lost", bootTime, "env", "prod"), f.labelled("rebooted", bootTime, "env", "prod")
		slowSibling := f.redis("a", 1)
		slowSibling.every = 4 * time.Minute
		f.hear(10)
		young := f.host("d", "young")
		f.hear(2)
		clean.failing, cleanRedis.page["redis_up"] = true, 0 // A shutdown stops them before the agent.
		f.hear(0.5)
		stopAll(minute, slowSibling, twoMinutes, clean, cleanRedis, unlabelled, neighbour, lost, rebooted, young)
		f.hear(1)
		rebooted.page["node_boot_time_seconds"] = float64(time.Now().Unix())
		startAll(neighbour, rebooted)
		f.hear(8, "firing HostDown a/1m", "firing HostDown b/2m", "firing HostDown c/clean", "firing HostDown /unlabelled",
			"firing HostDown /lost", "firing HostDown d/young")
		f.hear(10)
	})
}

func TestASilentHostExpiresAfterAWeek(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		lastSample := time.Now().Add(5*time.Minute - 7*24*time.Hour)
		host := f.host("", "host")
		stopAll(host)
		recorded := map[string]float64{"builtin:host_silent": float64(lastSample.Unix()), "builtin:target_silent": float64(lastSample.Unix())}
		for ago := 10 * time.Minute; ago > 0; ago -= 30 * time.Second { // as release 0.7.0 has left them, too
			host.queue = append(host.queue, queuedScrape{at: time.Now().Add(-ago), values: recorded})
		}
		f.hear(4, "firing HostDown /host")
		f.hear(3, "resolved HostDown /host")
	})
}

//test:unraced
func TestTargetDownReportsASilentHostWithoutTheAlertsForHosts(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		f.files = []string{definition.ServiceAlerts}
		f.reload()
		host, redis := f.host("", "host"), f.redis("", 1)
		f.hear(3)
		stopAll(host, redis)
		f.hear(8, "firing TargetDown /host")
	})
}

//test:unraced
func TestNoFalsePageForAHost(t *testing.T) {
	restart := func(f *fleet, removed, kept *exporter) {
		f.pass(5)
		stopAll(removed, kept)
		f.pass(0.5)
		startAll(kept)
	}
	for name, story := range map[string]func(f *fleet){
		"slow scrapes, and then a reload removes the targets": func(f *fleet) {
			for _, seconds := range []time.Duration{15, 60, 120, 150, 180, 240, 300, 600, 900} {
				f.host("", (seconds * time.Second).String()).every = seconds * time.Second
			}
			f.pass(46)
			for _, e := range f.exporters {
				e.removeByReload()
			}
		},
		"a reload removes the whole job": func(f *fleet) {
			host := f.host("a", "host")
			f.redis("a", 1)
			f.pass(5)
			stopAll(host)
			f.hear(6, "firing HostDisappeared a/host")
		},
		"the agent restarts without a service": func(f *fleet) { restart(f, f.redis("", 1), f.host("", "host")) },
		"the agent restarts without a host": func(f *fleet) {
			restart(f, f.host("a", "gone"), f.host("a", "kept"))
			f.hear(6, "firing HostDisappeared a/gone")
		},
		"an unnamed agent restarts without a host, and later has a queue": func(f *fleet) {
			kept := f.labelled("kept", bootTime, "site", "eu")
			kept.pace = 3
			restart(f, f.labelled("gone", bootTime, "site", "eu"), kept)
			f.pass(6)
			f.downtime(15)
		},
		"the agent gets an external label": func(f *fleet) {
			after := f.host("a", "host")
			stopAll(after)
			restart(f, f.host("", "host"), after)
		},
		"the server restarts without its own target": func(f *fleet) {
			host := f.host("", "host")
			host.page[scrapeMark] = 2
			f.pass(5)
			stopAll(host)
			f.downtime(1)
		},
		"the agent takes four minutes to restart": func(f *fleet) {
			host := f.host("", "host")
			f.pass(5)
			stopAll(host)
			f.pass(4)
			startAll(host)
		},
		"imported history ends now, or a while ago": func(f *fleet) {
			f.pass(2)
			for _, ago := range []time.Duration{0, 10 * time.Minute} {
				host := f.host("", ago.String())
				for back := time.Hour; back >= ago; back -= fleetTick {
					host.scrape(time.Now().Add(-back))
				}
				stopAll(host)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateFleet(t, func(f *fleet) {
				story(f)
				f.hear(12)
				f.wantSeries("builtin:target_silent", 0)
			})
		})
	}
}

//test:unraced
func TestAfterDowntimeOnlyTheHostThatDiedPages(t *testing.T) {
	for _, minutes := range []float64{4, 30} {
		simulateFleet(t, func(f *fleet) {
			slow, dead, redis := f.host("a", "slow"), f.host("b", "dead"), f.redis("a", 0)
			slow.pace, redis.pace = 3, 3
			f.hear(5, "firing ServiceDown a/cache")
			stopAll(dead)
			f.downtime(minutes)
			f.down = true // The agents back off.
			f.hear(2)
			f.down = false
			f.hear(20, "firing HostDown b/dead")
		})
	}
}

//test:unraced
func TestAnAgentThatLagsStillAlertsAndARemovedServiceResolves(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		host, redis := f.host("a", "host"), f.redis("a", 1)
		host.lag, redis.lag = 3*time.Minute, 3*time.Minute
		f.hear(10)
		redis.page["redis_up"] = 0
		f.hear(6, "firing ServiceDown a/cache")
		stopAll(redis)
		f.hear(12, "resolved ServiceDown a/cache")
	})
}
