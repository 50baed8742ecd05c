package rules

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/varve-db/varve/rules/rows"
)

const forThree = "{alert: A, expr: switch, for: 3m, labels: {at: '{{ $labels.host }}'}}"

func (n *node) wantNoStoredAlerts() {
	n.t.Helper()
	if contents, err := rows.ReadAll(n.disk); err != nil || len(contents.Alerts) > 0 {
		n.t.Fatalf("stored alerts: %v (%v)", contents.Alerts, err)
	}
}

// TestAlertsOutlastInterruptions interrupts an alert in each of its states.
func TestAlertsOutlastInterruptions(t *testing.T) {
	for name, interrupt := range map[string]func(*node){
		"restart":       func(n *node) { n.restart(0) },
		"leader change": func(n *node) { n.group.Lead(); n.groups() },
		"reload":        (*node).reload,
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, n *node) {
				n.define("{alert: A, expr: switch, for: 3m, keep_firing_for: 5m, annotations: {host: '{{ $labels.host }}'}}")
				n.expect(1, "pending", "")
				interrupt(n)
				n.expect(2, "pending", "")
				if name != "reload" {
					n.expect(1, "pending", "") // the time between two rounds counts as outage
				}
				fired := n.expect(1, "firing", "firing")[0]
				interrupt(n)
				n.expect(2, "firing", "firing")
				n.on.Store(false)
				n.expect(3, "firing", "firing")
				interrupt(n)
				n.expect(2, "firing", "firing")
				n.expect(1, "", "resolved")
				n.wantSeries(`{alertname="A"}`, 0)
				interrupt(n)
				last := n.expect(2, "", "resolved")[0]
				if !last.StartsAt.Equal(fired.StartsAt) || last.EndsAt.Sub(last.StartsAt) != 8*time.Minute || last.Annotations.Get("host") != "a" {
					t.Errorf("fired %+v, resolved %+v", *fired.Alert, *last.Alert)
				}
				n.expect(15, "", "resolved")
				n.expect(5, "", "")
				n.wantNoStoredAlerts()
			})
		})
	}
}

func TestRestoredAlertsWaitForTheirInput(t *testing.T) {
	simulate(t, func(_ *testing.T, n *node) {
		n.define(forThree)
		n.expect(90, "firing", "firing") // its row is now older than the outage tolerance
		n.on.Store(false)
		n.restart(10)
		n.expect(2, "firing", "")
		n.wantSeries(`ALERTS{alertstate="firing"}`, 1)
		n.on.Store(true)
		n.expect(2, "firing", "firing")

		n.on.Store(false) // this time it has ended during the outage
		n.restart(10)
		n.expect(3, "", "resolved")
		n.wantSeries("ALERTS", 0)

		n.on.Store(true) // a pending alert never fires without a result
		n.expect(1, "pending", "")
		n.on.Store(false)
		n.restart(10)
		n.expect(2, "pending", "")
		n.expect(1, "", "")
	})
}

func TestALongOutageStartsAlertsAnew(t *testing.T) {
	simulate(t, func(_ *testing.T, n *node) {
		n.define(forThree)
		n.expect(4, "firing", "firing")
		n.restart(70)
		n.expect(3, "pending", "")
		n.expect(1, "firing", "firing")
		n.on.Store(false)
		n.restart(70)
		n.expect(1, "", "resolved")
	})
}

func TestAMovedRuleKeepsItsAlertsAndSeries(t *testing.T) {
	for _, apply := range []func(*node){(*node).reload, func(n *node) { n.restart(1) }} {
		simulate(t, func(t *testing.T, n *node) {
			n.writeFile("old.yml", forThree+", {record: r, expr: switch}")
			n.reload()
			n.expect(4, "firing", "firing")
			must(t, os.Rename(filepath.Join(n.folder, "old.yml"), filepath.Join(n.folder, "new.yml")))
			apply(n)
			n.expect(1, "firing", "firing")
			n.expect(8, "firing", "firing")
			n.wantSeries("count_over_time(r[10m:1s]) == 600", 1)
		})
	}
}

func TestARemovedRuleEndsItsAlertsAndSeries(t *testing.T) {
	for name, remove := range map[string]func(*node){
		"rule":          func(n *node) { n.writeFile("a.yml", ""); n.reload() },
		"group":         func(n *node) { n.files = nil; n.reload() },
		"while stopped": func(n *node) { n.files, n.options.WarmUp = nil, 0; n.restart(0) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, n *node) {
				n.writeFile("a.yml", forThree+", {record: r, expr: switch}")
				n.reload()
				n.expect(4, "firing", "firing")
				remove(n)
				n.expect(3, "", "resolved")
				n.wantSeries(`{alertname="A"}`, 0)
				if name != "while stopped" {
					n.wantSeries("r", 0)
				}
				n.expect(17, "", "resolved")
				n.wantNoStoredAlerts()
				if left := n.leading.tenants[0].list(); len(left) != len(n.files) {
					t.Errorf("%d groups are left", len(left))
				}
			})
		})
	}
}

func TestAGroupThatComesBackKeepsItsAlerts(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		n.define(forThree)
		fired := n.expect(4, "firing", "firing")[0]
		must(t, n.Delete(Edit{Namespace: "x"}, "g"))
		n.wait(1)
		n.define(forThree)
		if again := n.expect(5, "firing", "firing")[0]; !again.StartsAt.Equal(fired.StartsAt) {
			t.Errorf("it started at %s, then at %s", fired.StartsAt, again.StartsAt)
		}
	})
}

func TestAFileThatIsBrokenAtTheStartResolvesNothing(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		n.writeFile("a.yml", forThree)
		n.reload()
		n.expect(4, "firing", "firing")
		n.writeFile("a.yml", "{")
		n.restart(0)
		n.expect(10, "", "")
		if got := n.metric("source_errors"); got != 1 {
			t.Errorf("%v source errors", got)
		}
		n.writeFile("a.yml", forThree)
		n.reload()
		n.expect(1, "firing", "firing")
	})
}
