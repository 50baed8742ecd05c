package rules

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/metric"
)

// addChecks adds a check of each kind at each usual interval, and returns their alerts as hear names them.
func (f *fleet) addChecks(name string, fails func(scrape int) bool) (alerts []string) {
	for _, alert := range []string{"HostDown", "TargetDown", "ProbeFailed", "ServiceDown"} {
		for _, every := range []time.Duration{15 * time.Second, 30 * time.Second, time.Minute} {
			instance := fmt.Sprint(name, "-", every)
			e := f.add("", alert, instance, map[string]float64{})
			e.every = every
			e.change = func(scrape int) {
				switch failed := fails(scrape); alert {
				case "HostDown":
					e.failing, e.page["node_boot_time_seconds"] = failed, 1
				case "TargetDown":
					e.failing = failed
				case "ProbeFailed":
					e.page["probe_success"], e.page["probe_http_status_code"] = 1, 200
					if failed {
						e.page["probe_success"], e.page["probe_http_status_code"] = 0, 502
					}
				case "ServiceDown":
					e.page["redis_up"] = metric.OneIf(!failed)
				}
			}
			alerts = append(alerts, alert+" /"+instance)
		}
	}
	return alerts
}

func allAs(kind string, alerts []string) (events []string) {
	for _, alert := range alerts {
		events = append(events, kind+" "+alert)
	}
	return events
}

//test:unraced
func TestAFlappingCheckPagesOnce(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		var alerts []string
		var random *rand.Rand
		broken := false
		for _, pattern := range []string{"x...", "x.x.", "xx..", "xxx."} {
			alerts = append(alerts, f.addChecks(pattern, func(scrape int) bool {
				if random != nil {
					scrape = random.IntN(len(pattern))
				}
				return broken && pattern[scrape%len(pattern)] == 'x'
			})...)
		}
		f.hear(4)
		broken = true
		f.pass(15) // A host may page as TargetDown.
		f.wantSeries(`count by (job, instance) (ALERTS{alertstate="firing"}) == 1`, len(alerts))
		random = rand.New(rand.NewPCG(1, 2))
		f.pass(45)
		if len(f.events) != len(alerts) {
			t.Errorf("%d checks have sent %q", len(alerts), f.events)
		}
		broken = false
		f.pass(32)
		f.wantSeries("ALERTS", 0)
		if len(f.events) != 2*len(alerts) {
			t.Errorf("%d checks have sent %q", len(alerts), f.events)
		}
	})
}

//test:unraced
func TestAFlappingUnitPagesOnce(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		host := f.host("", "host")
		host.change = func(scrape int) {
			host.page[`node_systemd_unit_state{name="a.service",state="failed"}`] = float64(scrape % 2)
		}
		f.hear(15, "firing SystemdUnitFailed /host")
		f.hear(15)
	})
}

//test:unraced
func TestRareFailuresAndAShortRestartStaySilent(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		random, restarting := rand.New(rand.NewPCG(1, 2)), false
		f.addChecks("rare", func(int) bool { return random.IntN(100) == 0 })
		f.addChecks("restart", func(int) bool { return restarting })
		f.hear(5)
		restarting = true
		f.hear(1.5)
		restarting = false
		f.hear(45)
	})
}

//test:unraced
func TestAPlainOutagePagesAndResolvesPromptly(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		broken := false
		alerts := f.addChecks("site", func(int) bool { return broken })
		for range 2 {
			f.hear(10)
			broken = true
			f.hear(4, allAs("firing", alerts)...)
			f.wantSummary("site-15s fails its probe with HTTP status 502")
			broken = false
			f.hear(3, allAs("resolved", alerts)...)
		}
	})
}
