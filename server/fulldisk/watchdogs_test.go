package fulldisk

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/notifier"
)

func firingAlert(now time.Time, name string, more ...string) *notifier.Alert {
	return &notifier.Alert{Labels: labels.FromStrings(append(more, "alertname", name)...), EndsAt: now.Add(time.Minute)}
}

func TestWatchdogsStopAndResumeWithEachStall(t *testing.T) {
	now := time.Unix(1e9, 0)
	watchdog := firingAlert(now, "Watchdog")
	other := firingAlert(now, "HostDown")
	both := []*notifier.Alert{watchdog, other}
	var w Watchdogs
	for stall := range 2 {
		if got := w.Pass(7, "shop", both, now); !slices.Equal(got, both) {
			t.Fatalf("before stall %d, %v pass", stall, got)
		}
		ended := w.Stop(now)
		if len(ended) != 1 || ended[0].TenantName != "shop" || !ended[0].Alert.ResolvedAt(now) {
			t.Fatalf("stall %d ends %v, want the tenant's watchdog", stall, ended)
		}
		if watchdog.ResolvedAt(now) {
			t.Fatal("the rule's own alert was changed")
		}
		if got := w.Pass(7, "shop", both, now); !slices.Equal(got, []*notifier.Alert{other}) {
			t.Fatalf("during stall %d, %v pass", stall, got)
		}
		if again := w.Stop(now); len(again) > 0 {
			t.Fatalf("stall %d ends %v twice", stall, again)
		}
		w.Resume()
	}
}

func TestAResolvedWatchdogIsNotEndedAgain(t *testing.T) {
	now := time.Unix(1e9, 0)
	watchdog := firingAlert(now, "Watchdog")
	var w Watchdogs
	w.Pass(1, "a", []*notifier.Alert{watchdog}, now)
	w.Pass(2, "b", []*notifier.Alert{watchdog}, now)
	w.Pass(1, "a", []*notifier.Alert{watchdog}, watchdog.EndsAt)
	if ended := w.Stop(now); len(ended) != 1 || ended[0].TenantName != "b" {
		t.Errorf("the stall ends %v, want only the other tenant's watchdog", ended)
	}
}

func TestRememberedWatchdogsAreBounded(t *testing.T) {
	now := time.Unix(1e9, 0)
	var alerts []*notifier.Alert
	for i := range 2 * watchdogsMax {
		alerts = append(alerts, firingAlert(now, "Watchdog", "team", strconv.Itoa(i)))
	}
	var w Watchdogs
	passed := w.Pass(1, "a", alerts, now)
	if ended := w.Stop(now); len(passed) != len(alerts) || len(ended) != watchdogsMax {
		t.Errorf("of %d watchdogs, %d pass and %d end", len(alerts), len(passed), len(ended))
	}
}
