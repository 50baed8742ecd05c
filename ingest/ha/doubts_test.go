package ha

import (
	"fmt"
	"testing"
	"time"

	"github.com/varve-db/varve/series"
)

// keeping is scrapes on a node that keeps its entries in the rows.
func (n *node) keeping(skipFrom, skipTo int) func(int) {
	return func(s int) {
		n.scrapes(skipFrom, skipTo)(s)
		n.keepLeases(n.t.Context())
	}
}

func (n *node) expectProblems(want int) Pair {
	n.t.Helper()
	p := n.pairList()[0]
	if len(p.Problems) != want {
		n.t.Fatalf("at %d ms: %q, want %d problems", n.passed.Load(), p.Problems, want)
	}
	return p
}

func TestALostBufferIsNamedWithItsTimes(t *testing.T) {
	w := newWatched(t, 60*time.Second)
	w.during(0, 700, w.keeping(675, 700))
	w.expectProblems(0)
	w.restart()
	w.during(720, 760, w.keeping(0, 0))
	w.contains(w.seconds("m"), " 660 720 ")
	w.contains(w.expectProblems(1).Problems, `{prometheus="p"}`, "from 2026-03-01T12:09:09Z to 2026-03-01T12:12:00Z")
	w.contains(w.log.String(), "HA buffer lost")
	from, to := w.metric("uncertain_from_timestamp_seconds"), w.metric("uncertain_to_timestamp_seconds")
	if began := float64(start.Unix()); from != began+549 || to != began+720 {
		t.Errorf("the metrics say %v to %v", from-began, to-began)
	}
	w.Leave(t.Context())
	w.restart()
	w.during(4400, 4440, w.keeping(0, 0))
	if p := w.expectProblems(0); len(p.Uncertain) != 1 || p.Uncertain[0].Cause != causeLostBuffer {
		t.Errorf("after an hour: %+v", p)
	}
}

func TestALostBufferOfASilentPairIsNamed(t *testing.T) {
	n := newNode(t, nil)
	n.send("a", 0, 204)
	n.send("b", 20, 202)
	n.expect(one("b", -600), 202) // A backlog widens the entry before it is acknowledged.
	n.restart()
	n.at(700)
	n.findLost(t.Context())
	n.contains(n.expectProblems(1).Problems, "from 2026-03-01T11:49:00Z")
}

func TestOnlyALossIsAProblem(t *testing.T) {
	for name, change := range map[string]func(*node){
		"a clean stop": func(n *node) {
			n.Leave(t.Context())
			n.restart()
		},
		"a new term": func(n *node) { n.group.Lead() },
		"a crash of a home whose pair was silent": func(n *node) {
			n.during(101, 400, func(int) { n.keepLeases(t.Context()) })
			n.restart()
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, nil)
			n.during(0, 100, n.keeping(0, 0))
			change(n)
			n.during(405, 1100, n.keeping(0, 0))
			n.expectGaps("")
			if p := n.expectProblems(0); len(p.Uncertain) > 0 {
				t.Errorf("%+v", p)
			}
		})
	}
}

func TestTheStandbyWaitsForItsEntry(t *testing.T) {
	fails := false
	n := newNode(t, func(o *Options) { o.Rows = unconfirmed{o.Rows, &fails} })
	n.send("a", 0, 204)
	fails = true
	n.send("b", 20, 503)
	n.send("a", 21, 204)
}

func TestEntriesAreBoundedAndStillCoverAll(t *testing.T) {
	var all []lease
	for i := range int64(3 * leasesMax) {
		all = leasing{lease{Holder: fmt.Sprint(i), From: 10*i + 1, Until: 10*i + 100}, 10 * i, true}.apply(all)
	}
	if len(all) != leasesMax || all[0].From != 1 || all[0].Until != all[1].From-1 {
		t.Errorf("%+v", all)
	}
}

func TestSamplesWithoutASeamAreNamed(t *testing.T) {
	const hour = 3600
	a := external{"", "p", "a"}
	guests := func(n *node) {
		n.expect(a.own("up"), 204)
		n.expect(external{"", "q", "c"}.own("up"), 204)
	}
	for name, c := range map[string]struct {
		run  func(*node)
		want string
	}{
		"old, of an exporter": {func(n *node) {
			guests(n)
			n.at(4 * hour)
			n.expect(a.envoy(0, 2), 204)
		}, "from 2026-03-01T12:00:00Z to 2026-03-01T12:00:00Z"},
		"no memory": {func(n *node) {
			guests(n)
			n.options.BufferBytesMax = 1
			n.expect(a.envoy(0, 50), 204)
		}, "from 2026-03-01T12:00:00Z"},
		"long before a switch": {func(n *node) {
			n.takeOver()
			n.expect(add(add(one("b", 60), "ended", "b", -5*hour, 1), "other", "b", -4*hour, 1), 204)
		}, "from 2026-03-01T07:00:00Z to 2026-03-01T08:00:00Z"},
		"long after a switch": {func(n *node) {
			n.takeOver()
			n.at(4 * hour)
			n.expect(one("b", 16, 60), 204)
		}, "from 2026-03-01T12:00:16Z to 2026-03-01T12:00:16Z"},
		"old, with no other pair": {func(n *node) {
			n.expect(a.own("up"), 204)
			n.at(4 * hour)
			n.expect(a.envoy(0, 2), 204)
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, nil)
			c.run(n)
			n.contains(n.expectProblems(min(len(c.want), 1)).Problems, c.want)
		})
	}
}

func TestAFallingValueWithinTheMarginIsCounted(t *testing.T) {
	w := newWatched(t, 30*time.Second)
	w.during(0, 60, func(s int) {
		if s%5 == 0 && s != 25 {
			w.accept(add(new(series.Batch), "g", "a", s, float64(-s)))
		} else if s%5 == 3 {
			w.accept(add(new(series.Batch), "g", "b", s, float64(-s)))
		}
	})
	w.contains(w.seconds("g"), " 20 30 ")
	if n := w.metric("unfilled_samples_total"); n != 2 {
		t.Errorf("%v samples are unfilled, want those at 23 and 28", n)
	}
}

func TestAGuessEndsWhenItsValueComesBesideOthers(t *testing.T) {
	a, b := external{"x", "p", "a"}, external{"x", "p", "b"}
	for _, exported := range []func(e external, from, to int) *series.Batch{
		external.envoy, func(e external, from, to int) *series.Batch { return e.federated("m", from, to) },
	} {
		n := newNode(t, nil)
		n.expect(b.own("up"), 204)
		n.expect(a.own("up"), 202)
		n.expect(exported(a, 0, 1), 204)
		for range 2 {
			n.expect(a.add(exported(a, 0, 1), "m", "x"), 202)
			n.expect(exported(a, 0, 1), 202)
			n.expect(exported(b, 0, 1), 204)
			n.restart()
			n.expect(a.own("up"), 202)
		}
	}
}

func TestDroppedSamplesOfTheStandbyAreNamed(t *testing.T) {
	for want, drop := range map[string]func(*node){
		"from 2026-03-01T08:00:00Z to 2026-03-01T08:00:00Z": func(n *node) { n.expect(one("b", -4*3600), 202) },
		"from 2026-03-01T12:00:15Z to 2026-03-01T12:00:15Z": func(n *node) {
			n.options.BufferBytesMax = 1
			n.send("b", 15, 202)
		},
	} {
		n := newNode(t, nil)
		n.send("a", 0, 204)
		drop(n)
		n.Leave(t.Context())
		n.contains(n.expectProblems(1), "Cause:unfilled", "buffered samples were dropped", want)
	}
}
