package rules

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv"
)

func TestRulesShareAWriteUnlessTheyReadEachOther(t *testing.T) {
	for second, writes := range map[string]int64{
		"{record: b, expr: vector(time())}": 1, "{record: b, expr: a}": 2, `{record: b, expr: '{__name__=~"a+"}'}`: 2,
	} {
		simulate(t, func(t *testing.T, n *node) {
			n.define("{record: a, expr: vector(time())}, " + second + ", {alert: Steady, expr: switch}")
			n.wait(2)
			n.disk.writes.Store(0)
			n.wait(1)
			n.wantSeries("a == b", 1)
			if got := n.disk.writes.Load(); got != writes {
				t.Errorf("%s: %d writes, want %d", second, got, writes)
			}
		})
	}
}

func TestAlertsGoOnWhileTheDiskIsFull(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		n.define(forThree)
		n.expect(1, "pending", "")
		n.disk.full.Store(true)
		n.expect(3, "firing", "firing")
		g := n.groups()[0]
		if full := kv.ErrFull.Error(); !strings.Contains(g.LastError, full) || !strings.Contains(g.Rules[0].LastError, full) || n.metric("write_failures_total") != 4 {
			t.Errorf("%+v, %v failures", g, n.metric("write_failures_total"))
		}
		if err := n.put(Edit{}, "other", forThree); !errors.Is(err, kv.ErrFull) || len(n.groups()) != 1 {
			t.Errorf("an edit on a full disk: %v", err)
		}
		n.on.Store(false)
		n.expect(1, "", "resolved")
		n.disk.full.Store(false)
		n.wait(1)
		if g := n.groups()[0]; g.LastError != "" || g.Rules[0].Health != "ok" {
			t.Errorf("with space again: %+v", g)
		}
		n.restart(0)
		n.expect(1, "", "resolved")
	})
}

func TestAFailingRuleKeepsItsAlertsAndMarksItsReaders(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		n.define(forThree + ", {record: a, expr: switch}, {record: b, expr: a or c}")
		n.expect(4, "firing", "firing")
		n.failing.Store(true)
		n.expect(10, "firing", "firing")
		if b := n.groups()[0].Rules[2]; b.Health != "ok" || !slices.Equal(b.FailedInputs, []string{"a"}) || n.metric("evaluation_failures_total") != 20 {
			t.Errorf("%+v, %v failures", b, n.metric("evaluation_failures_total"))
		}
	})
}

func TestARuleIsNotItsOwnFailedInput(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		n.define(`{record: a, expr: 'a or vector(1) or label_replace(vector(2), "l", "x", "", "")', labels: {l: y}}, {alert: B, expr: a}`)
		n.wait(1)
		if r := n.groups()[0].Rules; r[0].Health != "err" || len(r[0].FailedInputs) > 0 || !slices.Equal(r[1].FailedInputs, []string{"a"}) {
			t.Errorf("%+v", r)
		}
	})
}

func TestWarningsOfQueriesAreShownAndLoggedOnce(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		var log strings.Builder
		n.options.Log = slog.New(slog.NewTextHandler(&log, nil))
		n.restart(0)
		n.define(`{record: a, expr: damaged}, {alert: B, expr: switch, annotations: {a: '{{ query "damaged" }}'}}, {record: c, expr: switch}`)
		n.wait(5)
		for i, r := range n.groups()[0].Rules {
			if shown := len(r.Warnings) == 1 && strings.Contains(r.Warnings[0], "damaged"); shown != (i < 2) || r.Health != "ok" {
				t.Errorf("%+v", r)
			}
		}
		n.define("{record: a, expr: switch}")
		n.wait(1)
		if left := n.groups()[0].Rules[0].Warnings; len(left) > 0 || strings.Count(log.String(), "samples are damaged") != 2 {
			t.Errorf("warnings %q, log:\n%s", left, log.String())
		}
	})
}

func TestAPatternWithoutFilesIsLogged(t *testing.T) {
	var log strings.Builder
	n := newNode(t)
	n.options.Log = slog.New(slog.NewTextHandler(&log, nil))
	n.start()
	n.stop()
	if n.broken != nil || !strings.Contains(log.String(), "no rule file matches") {
		t.Errorf("%v, log:\n%s", n.broken, log.String())
	}
}

func TestABrokenFileFailsTheReloadButNoOtherFile(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		n.writeFile("a.yml", "{alert: A, expr: 'up =='}")
		n.writeFile("b.yml", "{alert: B, expr: switch}")
		n.reload()
		if n.broken == nil || !strings.Contains(n.broken.Error(), "a.yml") {
			t.Errorf("the reload says %v", n.broken)
		}
		n.expect(1, "firing", "firing")
		n.writeFile("a.yml", "")
		n.reload()
		must(t, n.broken)
	})
}

func TestSlowRulesDelayOnlyTheirTenant(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		for i := range 20 {
			must(t, n.put(Edit{Tenant: 7}, fmt.Sprint("g", i), "{record: heavy, expr: slow}"))
		}
		n.define(forThree)
		n.expect(30, "firing", "firing")
		other, err := n.Report(7)
		must(t, err)
		if own, slow := n.groups()[0], other.Groups[0]; own.Late || own.Missed > 0 || !slow.Late || slow.Missed == 0 || slow.SlowestRule != "heavy" {
			t.Errorf("own %+v\nslow %+v", own, slow)
		}
		if n.metric("evaluations_missed_total") == 0 {
			t.Error("no missed evaluations are counted")
		}
	})
}

func TestOnlyAConfirmedLeaderSends(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		n.define(forThree)
		n.cutOff.Store(true)
		n.expect(5, "firing", "")
		n.cutOff.Store(false)
		n.expect(1, "firing", "firing")
		n.group.Resign()
		n.wait(6)
		n.wantSeries("ALERTS", 0)
		if err := n.put(Edit{}, "h", forThree); !errors.Is(err, ErrInactive) || n.metric("evaluating") != 0 || len(n.takeSent()) > 0 {
			t.Errorf("a follower acts: %v", err)
		}
	})
}

func TestAnUnconfirmedEditTakesEffectIfItWasStored(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		n.disk.unconfirmed.Store(true)
		if err := n.put(Edit{}, "g", forThree); !errors.Is(err, kv.ErrUnconfirmed) {
			t.Fatal(err)
		}
		n.disk.unconfirmed.Store(false)
		n.expect(2, "pending", "")
		must(t, n.put(Edit{Expects: func(version uint64) bool { return version == 1 }}, "g", forThree))
	})
}

func TestAlertsOutlastClockSteps(t *testing.T) {
	simulate(t, func(_ *testing.T, n *node) {
		n.define(forThree)
		n.expect(4, "firing", "firing")
		for _, skew := range []time.Duration{-3 * time.Hour, 24 * time.Hour, 0} {
			n.skew.Store(int64(skew))
			n.expect(3, "firing", "firing")
		}
		n.on.Store(false)
		n.expect(1, "", "resolved")
	})
}

// TestManyRules takes VARVE_RULES rules, half of them firing, through a restart and their resolution.
func TestManyRules(t *testing.T) {
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	simulate(t, func(t *testing.T, n *node) {
		total, before := seeds.Count(t, "VARVE_RULES", 200, 10_000), heap()
		for g := range total / 20 {
			var rules strings.Builder
			for i := range 10 {
				fmt.Fprintf(&rules, "{record: r%d, expr: switch}, {alert: A%[1]d, expr: r%[1]d > 0, for: 1m},", g*10+i)
			}
			must(t, n.put(Edit{}, fmt.Sprint("g", g), rules.String()))
		}
		n.wait(1)
		n.restart(0)
		fired := len(n.expect(2, strings.TrimSpace(strings.Repeat("firing ", total/2)), "firing"))
		t.Logf("%d rules: %d bytes of heap each, with the database", total, (heap()-before)/total)
		n.on.Store(false)
		if resolved := len(n.expect(1, "", "resolved")); fired != total/2 || resolved != fired {
			t.Errorf("%d fired, %d resolved", fired, resolved)
		}
	})
}

func TestAPanicFailsOnlyItsRule(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		n.define("{record: r, expr: defect}, {alert: A, expr: switch}")
		n.expect(10, "firing", "firing")
		if got := n.metric("evaluation_failures_total"); got != 10 {
			t.Errorf("%v failures", got)
		}
	})
}
