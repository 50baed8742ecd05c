package rules

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/series"
)

// inRegion runs a test on a node of the region eu that has not started. Each text has the rules of a group.
func inRegion(t *testing.T, groups []string, test func(t *testing.T, n *node)) {
	bubble.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.options.Gaps.Region = labels.Label{Name: "region", Value: "eu"}
		n.options.ResendDelay = time.Minute - time.Second // Each round sends.
		t.Chdir(n.folder)                                 // The path of a file decides the times of its rounds.
		n.files = []string{"*.yml"}
		for i, rules := range groups {
			n.writeFile(fmt.Sprint(i, ".yml"), rules)
		}
		test(t, n)
	})
}

func (n *node) store(at time.Time, v float64, name string, pairs ...string) {
	var batch series.Batch
	batch.AddSeries(labels.FromStrings(append(pairs, "__name__", name)...))
	batch.AddSample(at.UnixMilli(), 0, v)
	_, err := n.Append(n.t.Context(), series.DefaultTenant, &batch)
	must(n.t, err)
}

// cut publishes that us does not respond.
func (n *node) cut(quiet bool) {
	n.gaps.Publish(gap.Cut, []gap.Gap{{
		Cause: gap.Cut, Source: "us", State: gap.Away, Min: time.Now().Add(-time.Minute).UnixMilli(), Max: gap.Open, Quiet: quiet,
		Matchers: gap.Matchers{labels.MustNewMatcher(labels.MatchNotRegexp, "region", "eu")}, Text: "us does not respond",
	}})
}

// copying publishes what a takeover has left, now and at each start.
func (n *node) copying(state gap.State, until time.Time) {
	n.atStart = func() {
		n.gaps.Publish(gap.Takeover, []gap.Gap{{Cause: gap.Takeover, State: state, Min: gap.Earliest, Max: until.UnixMilli()}})
	}
	if n.gaps != nil {
		n.atStart()
	}
}

func (n *node) copied() {
	n.atStart = nil
	n.gaps.Publish(gap.Takeover, nil)
}

// wantAlerts waits, and compares each alert's name, region and state. A question mark stands for gapAnnotation.
func (n *node) wantAlerts(minutes int, want string) {
	n.t.Helper()
	n.wait(minutes)
	var got []string
	for _, g := range n.groups() {
		for _, a := range g.Alerts() {
			text := a.Labels.Get(labels.AlertName) + a.Labels.Get("region") + " " + a.State
			if a.Annotations.Has(gapAnnotation) {
				text += "?"
			}
			got = append(got, text)
		}
	}
	if all := strings.Join(got, ", "); all != want {
		n.t.Fatalf("the alerts are %q, want %q", all, want)
	}
}

// wantGaps compares the gaps that rules have made.
func (n *node) wantGaps(want ...string) {
	n.t.Helper()
	var got []string
	for _, g := range n.gaps.Board().List().All() {
		if len(g.Names) > 0 {
			got = append(got, fmt.Sprint(g.Cause, " ", g.State, " ", g.Names))
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		n.t.Fatalf("the gaps are %q, want %q", got, want)
	}
}

func (n *node) wantHealthy(want int) {
	n.t.Helper()
	if got := len(n.Healthy()["0"]); got != want {
		n.t.Fatalf("%d rules are healthy, want %d", got, want)
	}
}

func TestWhatFiresOnALack(t *testing.T) {
	for want, texts := range map[bool][]string{
		true: {
			"absent(x)", "x and on() absent_over_time(y[1h])", "x unless y", "sum(x) < 1", "1 > count(x)", "changes(x[1h]) == 0",
			"x != sum(y)", "x / sum(y) > 1", "1 - increase(x[1h]) >= 0", "-sum(x) > 1", "(x or vector(0)) == 0", "(sum(x) < bool 1) > 0",
			"abs(sum(x) - 5) > 1", "max_over_time(sum(x)[1h:]) <= 1", "(0 < sum(x)) < 5", "x unless (timestamp(y) < time() - 45)",
		},
		false: {
			"up == 0", "sum(x) > 1", "1 < count(x)", "sum(x) / y > 1", "(x and sum(y)) < 1", "sum(x) < bool 1", "vector(1)",
			"(x unless (timestamp(x) < time() - 45 and count_over_time(y[45s]) > 1)) > 0",
		},
	} {
		for _, text := range texts {
			expr, err := parser.NewParser(parser.Options{}).ParseExpr(text)
			must(t, err)
			if got := effectOn(expr, func([]*labels.Matcher) effect { return 0 })&appears != 0; got != want {
				t.Errorf("%s: %t", text, got)
			}
		}
	}
}

func TestARegionDiesForGood(t *testing.T) {
	inRegion(t, []string{"{alert: A, expr: x == 1}, {alert: B, expr: y == 1}, {alert: C, expr: 'max(z)', labels: {region: eu}}"}, func(t *testing.T, n *node) {
		n.start()
		n.store(time.Now(), 1, "x", "region", "eu")
		n.store(time.Now(), 1, "x", "region", "us")
		n.store(time.Now(), 1, "z", "region", "us")
		n.wantAlerts(1, "Aeu firing, Aus firing, Ceu firing")
		n.cut(false)
		n.store(time.Now(), 1, "y")
		n.wantAlerts(1, "Aeu firing, Aus firing?, B firing?, Ceu firing?")
		n.wantAlerts(5, "Aus firing?, Ceu firing?")
		n.wantHealthy(3)
		outages["leader change"](n, 1)
		n.wantAlerts(52, "Aus firing?, Ceu firing?")
		n.takeSent()
		n.expect(1, "firing firing", "firing")
		n.expect(1, "", "resolved")

		lost := n.gaps.Board().List().All()[0]
		lost.Max = lost.Opened.UnixMilli()
		for _, want := range []int{1, 0} {
			if n.wait(1); len(n.groups()[0].Rules[0].Warnings) != want {
				t.Errorf("the rule warns of %q", n.groups()[0].Rules[0].Warnings)
			}
			n.gaps.Lose(lost) // The operator removes the peer.
			n.gaps.Publish(gap.Cut, nil)
		}
	})
}

func TestAQuietGapThatOpensAgainAnnotatesItsAlerts(t *testing.T) {
	inRegion(t, []string{"{alert: B, expr: absent(x)}"}, func(_ *testing.T, n *node) {
		n.start()
		for _, want := range []string{"B pending?", "B pending?", "B firing?"} {
			n.cut(true)
			n.wantAlerts(1, want)
			n.gaps.Publish(gap.Cut, nil)
		}
	})
}

func TestARecordingInAnAcceptedGapIsMarked(t *testing.T) {
	inRegion(t, []string{"{record: r, expr: count(x) or vector(0)}"}, func(t *testing.T, n *node) {
		n.start()
		n.cut(false)
		cut := n.gaps.List("")[0]
		if _, refused := n.gaps.Accept(cmp.Or(cut.Tenant, "anonymous"), cut.ID); refused != nil {
			t.Fatal(refused)
		}
		n.wait(2)
		if all := n.gaps.List(""); !slices.ContainsFunc(all, func(g gap.Gap) bool { return g.Cause == gap.Recording && g.Max == gap.Open }) {
			t.Errorf("got %+v", all)
		}
	})
}

func TestALinkThatFlapsHoldsAnAlertOnce(t *testing.T) {
	inRegion(t, []string{"{record: r, expr: count(x) or vector(0)}, {alert: A, expr: r < 1}, {alert: B, expr: absent(x)}"}, func(t *testing.T, n *node) {
		n.start()
		for minute := range 60 {
			n.cut(minute == 0)
			if minute < 2 {
				n.wantAlerts(1, "A pending?, B pending?")
			} else {
				n.wantAlerts(1, "A firing?, B firing?")
			}
			if w := n.groups()[0].Rules[2].Warnings; len(w) != min(minute, 1) {
				t.Fatalf("minute %d has the warnings %q", minute, w)
			}
			n.gaps.Publish(gap.Cut, nil)
		}
		n.wait(6)
		n.wantGaps("recording lost [r]")
		n.wantAlerts(0, "A firing, B firing")
	})
}

func TestGapsThatHoldNothing(t *testing.T) {
	for name, open := range map[string]func(n *node){
		"lost":       func(n *node) { n.gaps.Lose(gap.Gap{Cause: gap.Restore, Max: gap.Open}) },
		"no warm-up": func(n *node) { n.options.WarmUp = 0; n.copying(gap.Filling, time.Now()); n.restart(0) },
	} {
		inRegion(t, []string{"{record: r, expr: absent(x)}, {alert: A, expr: r}"}, func(t *testing.T, n *node) {
			n.start()
			open(n)
			n.wantAlerts(1, "A firing?")
			if len(n.groups()[0].Rules[0].Warnings) != 1 {
				t.Errorf("%s: the recording does not warn", name)
			}
		})
	}
}

func TestRulesWithoutAShard(t *testing.T) {
	groups := []string{"{record: r, expr: count(x) or vector(0)}, {record: unread, expr: count(y)}", "{alert: A, expr: r < 1}, {alert: B, expr: x}"}
	for range 2 {
		slices.Reverse(groups) // In one order the alerts are the first to run after the shard's return.
		inRegion(t, groups, func(_ *testing.T, n *node) {
			var found atomic.Value
			found.Store([]gap.Gap{})
			n.options.Gaps.Gather = func(ctx context.Context, id series.TenantID, text string, at time.Time, _ time.Duration) (a Answer, err error) {
				a.Found = found.Load().([]gap.Gap)
				a.Vector, _, _, err = n.Query(ctx, id, text, at)
				return a, err
			}
			n.start()
			n.feed(2, 1)
			n.wantHealthy(2)
			found.Store([]gap.Gap{gap.OfShard(2)})
			n.store(time.Now(), 1, "y")
			n.wantAlerts(70, "A firing?, B firing?")
			n.wantSeries("last_over_time(unread[2h])", 0)
			n.wantGaps("recording lost [r]")
			n.wantHealthy(0)
			found.Store([]gap.Gap{})
			n.feed(3, 1)
			n.wantAlerts(0, "B firing")
			found.Store([]gap.Gap{gap.OfDetour(2, 0)})
			n.wantAlerts(7, "A firing?")
			n.wantGaps("recording lost [r unread]", "recording lost [r]")
			n.wantHealthy(2)
		})
	}
}

func TestARecordingInheritsTheMarkOfAnEarlierEvaluator(t *testing.T) {
	inRegion(t, []string{"{record: r, expr: vector(1)}, {record: reader, expr: r}, {record: other, expr: vector(1)}"}, func(t *testing.T, n *node) {
		n.start()
		last := time.Now().Add(time.Minute)
		n.gaps.Recorded("0", "r", last, new(gap.OfShard(1)))
		n.wait(4)
		n.wantGaps("recording lost [r reader]")
		if got := n.gaps.List("")[0].Max; got != last.UnixMilli() {
			t.Errorf("the gap has grown to %s", gap.TimeText(got))
		}
	})
}

const longRecording = "{record: long, expr: 'sum(count_over_time(old[1d])) or vector(0)'}"

func TestRecordingsWaitForATakeoverAndCatchUp(t *testing.T) {
	groups := []string{
		longRecording + ", {record: next, expr: long + 1}, {record: short, expr: absent(x)}, {alert: A, expr: 'absent_over_time(old[1d])'}",
		"{record: far, expr: next + 1}, {record: rounds, expr: 'sum(rounds or vector(0)) + sum(next or vector(2)) / 2'}",
	}
	inRegion(t, groups, func(_ *testing.T, n *node) {
		old := time.Now().Add(-18 * time.Hour)
		n.copying(gap.Filling, old)
		n.start()
		n.wantAlerts(10, "A pending?")
		n.wantSeries("count_over_time(short[1h]) == 10", 1)
		n.restart(5)
		n.wantAlerts(10, "A pending?")
		n.wantGaps("owed filling [far rounds]", "owed filling [long next]")
		n.store(old, 1, "old")
		n.copied()
		n.expect(2, "", "")
		for _, text := range []string{"sum_over_time(long[1h]) == 27", "sum_over_time(next[1h]) == 54", "sum_over_time(far[26m]) == 78", "rounds == 27"} {
			n.wantSeries(text, 1)
		}
		n.wantGaps()
	})
}

func TestTheBoundsOfATakeover(t *testing.T) {
	groups := []string{longRecording + ", {record: read, expr: 'absent_over_time(old[1d])'}, {alert: A, expr: read}"}
	for _, stalls := range []bool{false, true} {
		inRegion(t, groups, func(_ *testing.T, n *node) {
			old := time.Now().Add(-18 * time.Hour)
			n.copying(gap.Filling, old)
			n.start()
			n.wait(1)
			n.wantGaps("owed filling [long read]")
			n.wantAlerts(3, "A pending?")
			n.wantSeries("count_over_time(read[1h]) == 4", 1)
			n.wantGaps("owed filling [long]", "recording away [read]")
			if stalls {
				n.copying(gap.Away, old)
			} else {
				n.wantAlerts(56, "A pending?")
			}
			n.wantAlerts(1, "A firing?")
			n.wantSeries("count_over_time(long[2h]) == count_over_time(read[2h])", 1)
			n.copied()
			n.wait(1)
			n.wantGaps("recording lost [long read]")
		})
	}
}

func TestOwedRoundsThatAreNotEvaluatedAreLost(t *testing.T) {
	for name, end := range map[string]func(n *node){
		"removed rule":  func(n *node) { n.writeFile("0.yml", "{record: other, expr: x}"); n.reload() },
		"removed group": func(n *node) { must(n.t, os.Remove("0.yml")); n.restart(0) },
		"long stop":     func(n *node) { n.copied(); n.restart(200) },
		"slow query":    func(n *node) { n.copied(); n.wait(62) },
	} {
		t.Run(name, func(t *testing.T) {
			inRegion(t, []string{"{record: r, expr: slow}"}, func(_ *testing.T, n *node) {
				n.copying(gap.Filling, time.Now())
				n.start()
				n.wait(5)
				end(n)
				n.wait(3)
				n.wantGaps("owed lost [r]")
			})
		})
	}
}

func TestAlertsKeepTheirTimeThroughATakeover(t *testing.T) {
	const rules = "{alert: A, expr: vector(1), for: 15m}, {alert: B, expr: 'max_over_time(old[1d])', for: 15m}, " +
		"{alert: C, expr: 'absent_over_time(x[1d])', for: 15m}, {alert: D, expr: 'max_over_time(old[1d])', for: 2h}, " +
		"{alert: E, expr: vector(1), for: 2h}, {alert: Over, expr: x, for: 15m}, {alert: B, expr: x, labels: {other: rule}}"
	for _, headMinutes := range []int{0, 2, 10} {
		inRegion(t, []string{rules}, func(t *testing.T, n *node) {
			stop := time.Now().Add(-time.Second)
			active, old := stop.Add(-time.Hour), stop.Add(-18*time.Hour)
			n.copying(gap.Filling, stop)
			n.start()
			for range 2 {
				n.wait(headMinutes / 2)
				n.restart(0)
			}
			for _, name := range []string{"A", "B", "C", "D", "E", "Over"} {
				n.store(stop, float64(active.Unix()), forStateMetric, labels.AlertName, name)
			}
			n.wait(min(headMinutes, 1))
			n.copying(gap.Filling, old)
			if headMinutes < validSends {
				n.wantAlerts(20, "A firing, B firing?, C firing?, E pending")
			} else { // B has expired at the Alertmanager.
				n.wantAlerts(20, "A firing, C firing?, E pending")
			}
			n.store(old, 1, "old")
			n.copied()
			n.wantAlerts(1, "A firing, B firing, C firing, D pending, E pending")
			n.wantSeries(fmt.Sprint("max_over_time(ALERTS_FOR_STATE[1h]) == ", active.Unix()), 6)
			for _, d := range n.takeSent() {
				if d.kind == "resolved" && d.Name() != "Over" {
					t.Errorf("%s was resolved", d.Name())
				}
			}
		})
	}
}

func TestWithoutGapsARoundAllocatesNothingForThem(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		n.define(longRecording)
		n.wait(1)
		g := n.leading.tenants[series.DefaultTenant].list()[0]
		g.mu.Lock()
		defer g.mu.Unlock()
		allocations := testing.AllocsPerRun(100, func() {
			step := g.rounds.Next(time.Now())
			g.rounds.Begin(time.Now(), &step)
			g.rounds.commit(t.Context(), true)
			_, _ = g.meetGaps(0, time.Now(), n.gaps.Board().List(), nil)
		})
		if allocations > 0 || g.tenant.chains != nil {
			t.Errorf("%v allocations, and the chains %v", allocations, g.tenant.chains)
		}
	})
}
