package rules

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/rules/rows"
)

// wantUnbroken checks that an alert was sent with one start, each time before it had expired.
func (n *node) wantUnbroken(sent []delivery) {
	n.t.Helper()
	for i, d := range sent[1:] {
		if !d.StartsAt.Equal(sent[0].StartsAt) || d.at.After(sent[i].EndsAt) {
			n.t.Fatalf("%+v was sent, and at %s %+v", *sent[i].Alert, d.at, *d.Alert)
		}
	}
}

func (n *node) wantStoredAlertIn(source string) {
	n.t.Helper()
	if contents, err := rows.ReadAll(n.disk); err != nil || len(contents.Alerts) != 1 || contents.Alerts[0].Group.Source != source {
		n.t.Fatalf("stored alerts: %+v (%v), want one of %s", contents.Alerts, err, source)
	}
}

// eachChange runs a test with both ways of putting changed files in force.
func eachChange(t *testing.T, test func(t *testing.T, n *node, apply func())) {
	for name, apply := range map[string]func(*node){"reload": (*node).reload, "restart": func(n *node) { n.restart(0) }} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, n *node) { test(t, n, func() { apply(n) }) })
		})
	}
}

func TestKeepFiringForOutlastsAMove(t *testing.T) {
	const rule = "{alert: A, expr: switch, keep_firing_for: 10m}"
	for name, move := range map[string]func(*node){
		"renamed file": func(n *node) { must(n.t, os.Rename(n.path("old.yml"), n.path("new.yml"))) },
		"other path":   func(n *node) { n.files = []string{n.folder + "/./old.yml"} },
		"edited too": func(n *node) {
			n.writeFile("old.yml", "")
			n.writeFile("new.yml", strings.Replace(rule, "switch", "nothing", 1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachChange(t, func(_ *testing.T, n *node, apply func()) {
				n.writeFile("old.yml", rule)
				n.reload()
				sent := n.expect(1, "firing", "firing")
				n.on.Store(false)
				sent = append(sent, n.expect(2, "firing", "firing")...)
				move(n)
				apply()
				n.wantUnbroken(append(sent, n.expect(7, "firing", "firing")...))
				n.wantStoredAlertIn(n.groups()[0].File)
				n.wait(3)
				n.takeSent()
				n.expect(2, "", "resolved")
				n.wantSeries(`{alertname="A"}`, 0)
			})
		})
	}
}

func TestARuleThatGetsALongerIntervalKeepsItsAlertsAndSeries(t *testing.T) {
	const rules = "rules: [{alert: A, expr: vector(1), for: 3s}, {record: r, expr: vector(1)}]"
	for _, groups := range []string{
		"{name: g, interval: 4m, " + rules + "}",
		"{name: h, interval: 4m, " + rules + "}",
		"{name: g, interval: 1s, rules: []}, {name: h, interval: 4m, " + rules + "}",
	} {
		simulate(t, func(t *testing.T, n *node) {
			n.options.ResendDelay = 0
			n.restart(0)
			must(t, os.WriteFile(n.path("a.yml"), []byte("groups: [{name: g, interval: 1s, "+rules+"}]"), 0o600))
			n.reload()
			sent := n.expect(1, "firing", "firing")
			must(t, os.WriteFile(n.path("a.yml"), []byte("groups: ["+groups+"]"), 0o600))
			n.reload()
			n.wantUnbroken(append(sent, n.expect(10, "firing", "firing")...))
			n.wantSeries("count_over_time(r[10m:1s]) == 600", 1)
			n.wantSeries("count_over_time(ALERTS[10m:1s]) == 600", 1)
		})
	}
}

func TestRulesWithOneNameAreMatchedByTheirExpressions(t *testing.T) {
	const silent, firing = "{alert: A, expr: nothing, for: 2m}", "{alert: A, expr: switch, for: 2m}"
	eachChange(t, func(_ *testing.T, n *node, apply func()) {
		n.writeFile("a.yml", silent+", "+firing)
		n.reload()
		sent := n.expect(3, "firing", "firing")
		for _, rules := range []string{firing, silent + ", " + firing, firing + ", " + silent, silent + ", " + silent + ", " + firing} {
			n.writeFile("a.yml", rules)
			apply()
			sent = append(sent, n.expect(4, "firing", "firing")...)
			n.wantStoredAlertIn(n.path("a.yml"))
		}
		n.wantUnbroken(sent)
		n.writeFile("a.yml", silent+", "+silent)
		apply()
		n.expect(4, "", "resolved")
	})
}

func TestASiblingDoesNotGetTheAlertsOfARemovedRule(t *testing.T) {
	simulate(t, func(_ *testing.T, n *node) {
		n.writeFile("a.yml", "{alert: A, expr: switch}")
		n.writeFile("b.yml", "{alert: A, expr: nothing, keep_firing_for: 1h}")
		n.reload()
		n.expect(2, "firing", "firing")
		n.writeFile("a.yml", "")
		n.reload()
		n.expect(3, "", "resolved")
	})
}

// Clients of the API move a rule by two requests, in either order.
func TestARuleMovesInTwoSteps(t *testing.T) {
	const rule = "{alert: A, expr: switch, keep_firing_for: 20m}"
	add := func(n *node) { must(n.t, n.put(Edit{}, "h", rule)) }
	remove := func(n *node) { must(n.t, n.Delete(Edit{Namespace: "x"}, "g")) }
	for _, steps := range [][2]func(*node){{add, remove}, {remove, add}} {
		simulate(t, func(_ *testing.T, n *node) {
			n.define(rule)
			sent := n.expect(1, "firing", "firing")
			n.on.Store(false)
			n.wait(1)
			steps[0](n)
			n.wait(1)
			steps[1](n)
			n.wantUnbroken(append(sent, n.expect(10, "firing", "firing")...))
			n.wantStoredAlertIn("x")
		})
	}
}

func TestAMoveOutlastsAFullDiskAndAStop(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		n.writeFile("old.yml", "{alert: A, expr: switch, keep_firing_for: 20m}")
		n.reload()
		sent := n.expect(1, "firing", "firing")
		n.on.Store(false)
		n.wait(1)
		n.disk.full.Store(true)
		must(t, os.Rename(n.path("old.yml"), n.path("new.yml")))
		n.reload()
		sent = append(sent, n.expect(5, "firing", "firing")...)
		n.group.Resign()
		time.Sleep(time.Second)
		n.disk.full.Store(false)
		n.wantStoredAlertIn(n.path("old.yml"))
		n.restart(0)
		n.group.Lead()
		n.wantUnbroken(append(sent, n.expect(5, "firing", "firing")...))
		n.wantStoredAlertIn(n.path("new.yml"))
	})
}

func TestARuleMovesWhileItsOldGroupIsBusy(t *testing.T) {
	const rule = "{alert: A, expr: switch, keep_firing_for: 30m}"
	simulate(t, func(_ *testing.T, n *node) {
		n.writeFile("a.yml", rule+", {record: r, expr: slow}")
		n.reload()
		sent := n.expect(4, "firing", "firing")
		n.on.Store(false)
		n.wait(5)
		n.writeFile("a.yml", "{record: r, expr: slow}")
		n.writeFile("b.yml", rule)
		n.reload()
		n.wantUnbroken(append(sent, n.expect(10, "firing", "firing")...))
		n.wantStoredAlertIn(n.path("b.yml"))
	})
}

func TestARuleThatMovesToABrokenFileWaitsForItsRepair(t *testing.T) {
	const rule = "{alert: Moved, expr: switch}"
	for sent, apply := range map[string]func(*node){"firing": (*node).reload, "": func(n *node) { n.restart(0) }} {
		simulate(t, func(t *testing.T, n *node) {
			n.writeFile("old.yml", rule)
			n.reload()
			fired := n.expect(1, "firing", "firing")[0]
			must(t, os.Remove(n.path("old.yml")))
			n.writeFile("new.yml", rule+", {alert: B, expr: 'up =='}")
			apply(n)
			n.expect(10, "", sent)
			n.writeFile("new.yml", rule)
			n.reload()
			if again := n.expect(2, "firing", "firing")[0]; !again.StartsAt.Equal(fired.StartsAt) {
				t.Errorf("it started at %s, then at %s", fired.StartsAt, again.StartsAt)
			}
			n.writeFile("new.yml", "")
			n.writeFile("unrelated.yml", "{")
			n.reload()
			n.expect(3, "", "resolved")
		})
	}
}

func TestAMoveAtAStartKeepsTheOutageForTheNextLeader(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		n.writeFile("old.yml", "{alert: A, expr: switch}")
		n.reload()
		fired := n.expect(1, "firing", "firing")[0].StartsAt
		must(t, os.Rename(n.path("old.yml"), n.path("new.yml")))
		n.restart(70)
		n.wait(0)
		n.wantStoredAlertIn(n.path("new.yml"))
		n.group.Lead()
		if sent := n.expect(1, "firing", "firing"); sent[0].StartsAt.Equal(fired) {
			t.Error("the alert has outlasted an outage beyond the tolerance")
		}
	})
}

func TestANamesakeDoesNotGetTheAlertsOfAMovedRule(t *testing.T) {
	const silent, firing = "{alert: A, expr: nothing}", "{alert: A, expr: switch}"
	eachChange(t, func(_ *testing.T, n *node, apply func()) {
		n.writeFile("a.yml", silent+", "+firing)
		n.reload()
		sent := n.expect(1, "firing", "firing")
		n.writeFile("a.yml", silent)
		n.writeFile("b.yml", firing)
		apply()
		n.wantUnbroken(append(sent, n.expect(5, "firing", "firing")...))
		n.wantStoredAlertIn(n.path("b.yml"))
	})
}
