package control

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/clock"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/seeds"
)

// absences are the single nodes that the world lacks.
type absences struct {
	down map[string]bool
	// copying holds each successor in its copy, and returning is a node that copies under its own name.
	copying   bool
	returning string
}

// rosterLocked is that of a shard's leader. A successor that runs takes its place at once.
func (w *world) rosterLocked(n placement.Number) (roster []placement.Presence) {
	s := w.current.Shard(n)
	r := s.Replacement()
	nodes := s.Nodes
	if n == placement.First {
		nodes = firstNodes()
	}
	swapped := r != nil && !w.down[r.By.Name] && !w.copying
	for _, node := range nodes {
		if !r.Enters(node.Name) && (!swapped || !r.Leaves(node.Name)) {
			roster = append(roster, placement.Presence{Name: node.Name, Member: true, Heard: !w.down[node.Name], Entering: node.Name == w.returning})
		}
	}
	if r != nil {
		enters := !swapped && !w.down[r.By.Name]
		roster = append(roster, placement.Presence{Name: r.By.Name, Member: true, Heard: swapped, Entering: enters, Bytes: 4, BytesDone: 1})
	}
	return roster
}

func (w *world) setDown(down bool, names ...string) {
	w.set(func() {
		for _, name := range names {
			w.down[name] = down
			w.spares = slices.DeleteFunc(w.spares, func(s Spare) bool { return down && s.Name == name })
		}
	})
}

// withSpares runs a test on further shards, whose nodes are n000 and so on in three zones in turn, and so are the spares.
func withSpares(t *testing.T, shards, spares int, test func(w *world)) {
	withWorld(t, 1, func(w *world) {
		w.set(func() {
			w.down = map[string]bool{}
			w.settings.ReplaceAfter = time.Minute
			w.settings.DetourAfter = 0
		})
		w.grow(shards, placement.HistoryAll)
		w.addSpares(spares)
		test(w)
	})
}

// expect waits, and then compares the summaries of all replacements and the nodes of shard 2.
func (w *world) expect(after time.Duration, nodes, summaries string) {
	w.t.Helper()
	time.Sleep(after)
	var names, got []string
	for _, n := range w.Logged().Shard(2).Nodes {
		names = append(names, n.Name)
	}
	for _, r := range w.nodes[0].Status(w.t.Context()).Replacements {
		got = append(got, r.State+" "+r.Summary)
	}
	if text := strings.Join(got, " | "); strings.Join(names, " ") != nodes || !strings.HasPrefix(text, summaries) || summaries == "" && text != "" {
		w.t.Fatalf("shard 2 has %v, and the replacements are %q; want %s and %q", names, text, nodes, summaries)
	}
}

const founders = "n000 n001 n002"

func TestASpareOfTheSameZoneReplacesANode(t *testing.T) {
	withSpares(t, 3, 3, func(w *world) {
		w.setDown(true, "n001")
		w.expect(50*time.Second, founders, "planned n001 is down, and its replacement waits: cluster.replace-after ends in 1")
		w.setDown(false, "n001")
		w.expect(5*time.Second, founders, "")

		w.set(func() { w.returning = "n001" })
		w.setDown(true, "n001")
		w.expect(2*time.Minute, founders, "")

		w.set(func() { w.returning = "" })
		w.do(Command{Verb: Pause})
		w.expect(2*time.Minute, founders, "blocked n001 is down, and its replacement waits: replacements are paused")
		w.set(func() { w.copying = true })
		w.set(func() { _, _ = w.changeLocked(func(m *placement.Map) error { return w.nodes[0].pause(m, false) }) })
		w.expect(5*time.Second, founders, "running n010 replaces n001: 25 % copied")
		w.refused(Command{Verb: Drain, Node: "n002"}, "one node at a time")
		w.refused(Command{Verb: Grow}, "has 2")

		w.elect()
		w.set(func() { w.copying = false })
		w.expect(5*time.Second, "n000 n002 n010", "")
		if w.Logged().Replaced("n001") == nil {
			w.t.Error("the map does not list n001 as replaced")
		}
	})
}

func TestAnotherNodeFollowsASuccessorThatFails(t *testing.T) {
	withSpares(t, 3, 2, func(w *world) {
		w.set(func() { w.copying = true })
		w.setDown(true, "n001")
		w.expect(70*time.Second, founders, "running n010 replaces n001")
		w.setDown(true, "n010")
		w.expect(4*time.Minute, founders, "blocked n010 replaces n001, and waits: n010 does not respond")
		w.expect(70*time.Second, founders, "running n009 replaces n001")
		w.setDown(true, "n009")
		w.expect(6*time.Minute, founders, "blocked n009 replaces n001, and waits: n009 does not respond, and shard 2 has no spare")
		w.set(func() { w.copying = false })
		w.setDown(false, "n001")
		w.expect(10*time.Second, founders, "")
		if m := w.Logged(); m.Replaced("n001") != nil || m.Replaced("n009") == nil || m.Replaced("n010") == nil {
			w.t.Errorf("the map has %+v", m.Shard(2).Succession)
		}
	})
}

func TestDrainOfANode(t *testing.T) {
	withSpares(t, 3, 0, func(w *world) {
		w.refused(Command{Verb: Drain, Node: "n001"}, "shard 2 has no spare")
		w.refused(Command{Verb: Drain, Node: "nobody"}, "no shard has a node")
		w.write(20, 0)
		w.addSpares(1)
		w.set(func() { w.spares[0].DiskTotal = 1 })
		w.refused(Command{Verb: Drain, Node: "n001"}, "n009 is too small")
		w.set(func() { w.spares[0].DiskTotal = 1 << 40 })
		w.setDown(true, "n002")
		w.refused(Command{Verb: Drain, Node: "n001"}, "n002 of the same shard is down")
		w.setDown(true, "n000")
		w.refused(Command{Verb: Drain, Node: "n000"}, "no majority")
		w.setDown(false, "n000", "n002")
		if o := w.do(Command{Verb: Drain, Node: "n001"}); o.Replacement.By != "n009" || !strings.Contains(fmt.Sprint(o.Warnings), "zone z0") {
			w.t.Errorf("the outcome is %+v", o)
		}
		w.expect(5*time.Second, "n000 n002 n009", "")
	})
}

func TestNodesThatReturnAfterTheirMajorityHaveTheirFullTime(t *testing.T) {
	withSpares(t, 3, 1, func(w *world) {
		w.setDown(true, "n001")
		time.Sleep(10 * time.Second)
		w.setDown(true, "n002")
		w.expect(5*time.Minute, founders, "")
		w.setDown(false, "n002")
		w.expect(50*time.Second, founders, "planned")
	})
}

// Of 33 nodes a zone is cut off, for an hour in the long form. So are fewer than a third that are a
// whole zone, and a third in several zones.
func TestAnOutageReplacesNoNode(t *testing.T) {
	long := 90 * time.Second
	if seeds.Long() {
		long = time.Hour
	}
	inZone := func(_ int, n placement.Node) bool { return n.Zone == "z1" }
	for name, c := range map[string]struct {
		hit   func(shard int, n placement.Node) bool
		lasts time.Duration
		says  string
	}{
		"a zone":       {inZone, long, "11 of 33 nodes are down"},
		"a small zone": {func(_ int, n placement.Node) bool { return n.Zone == "small" }, 90 * time.Second, "all nodes of zone small are down"},
		"a third": {func(shard int, n placement.Node) bool { return n.Zone == fmt.Sprint("z", 1+(shard+1)%2) }, 90 * time.Second,
			"11 of 33 nodes are down"},
	} {
		t.Run(name, func(t *testing.T) {
			withSpares(t, 10, 1, func(w *world) {
				if name == "a small zone" {
					w.set(func() {
						_, _ = w.changeLocked(func(m *placement.Map) error {
							m.Shard(2).Nodes[1].Zone = "small"
							m.Shard(3).Nodes[1].Zone = "small"
							return nil
						})
					})
				}
				before := w.Logged()
				var hit []string
				for i, s := range before.Shards {
					for _, n := range s.Nodes {
						if c.hit(i, n) {
							hit = append(hit, n.Name)
						}
					}
				}
				w.setDown(true, hit...)
				w.write(20, 0)
				w.expect(c.lasts, founders, "blocked "+hit[0]+" is down, and its replacement waits: "+c.says)
				for _, name := range hit {
					w.setDown(false, name)
					time.Sleep(4 * time.Second)
				}
				w.expect(5*time.Second, founders, "")
				if w.Logged() != before {
					w.t.Errorf("the map has changed: %s", w.Logged().Encode())
				}
				w.set(w.checkLocked)
			})
		})
	}
}

// Virtual time has no monotonic readings, so the loop runs outside its world.
func TestAStepOfAllClocksDoesNotMoveAReplacement(t *testing.T) {
	var m *placement.Map
	var found survey
	withSpares(t, 3, 1, func(w *world) {
		w.setDown(true, "n001")
		m = w.Logged()
		found = w.nodes[0].survey(w.t.Context(), m, false)
	})
	now := time.Now()
	o := Options{Now: func() time.Time { return now }, Settings: func() Settings { return Settings{ReplaceAfter: time.Minute} }}
	o.Spares = func() []Spare { return nil }
	l := loop{Control: &Control{options: o}, states: map[timed]state{}}
	l.replace(t.Context(), m, found)
	now = clock.Step(now.Add(31*time.Second), -time.Hour)
	if all := l.replace(t.Context(), m, found); len(all) != 1 || !strings.HasSuffix(all[0].Waiting, "ends in 30s") {
		t.Errorf("the replacements are %+v", all)
	}
}
