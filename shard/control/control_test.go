package control

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/cluster/placement"
)

// refused expects a refusal with some words, and the same map afterwards.
func (w *world) refused(c Command, words string) {
	w.t.Helper()
	before := w.Logged()
	_, err := w.nodes[1].Do(w.t.Context(), c)
	if !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), words) || w.Logged().Command != before.Command {
		w.t.Errorf("%+v returns %v, and should be refused with %q", c, err, words)
	}
}

// says expects some words in a shard's summary.
func (w *world) says(n placement.Number, words string) {
	w.t.Helper()
	if got := w.nodes[2].Status(w.t.Context()).Shards[n-1].Summary; !strings.Contains(got, words) {
		w.t.Errorf("shard %d says %q, which lacks %q", n, got, words)
	}
}

// metric returns the value that the leader has for a shard, or -1.
func (w *world) metric(name string, n placement.Number) float64 {
	registry := prometheus.NewRegistry()
	registry.MustRegister(w.nodes[locked(w, func() int { return w.leader })].Metrics())
	families, err := registry.Gather()
	if err != nil {
		w.t.Fatal(err)
	}
	for _, family := range families {
		for _, m := range family.Metric {
			if family.GetName() == "varve_cluster_shard_"+name && m.Label[0].GetValue() == fmt.Sprint(n) {
				return m.GetGauge().GetValue()
			}
		}
	}
	return -1
}

// detoured waits, and then expects a shard to be on a detour or not.
func (w *world) detoured(wait time.Duration, n placement.Number, want bool) {
	w.t.Helper()
	time.Sleep(wait)
	if s := w.Logged().Shard(n); (s.Detour != nil) != want || s.Slots.Empty() != want {
		w.t.Fatalf("shard %d has %d slots and the detour %v", n, s.Slots.Len(), s.Detour != nil)
	}
}

func TestAClusterOfOneShardAsksNoNode(t *testing.T) {
	withWorld(t, 1, func(w *world) {
		time.Sleep(time.Minute)
		if s := w.nodes[0].Status(w.t.Context()); s != nil || locked(w, func() int { return w.calls }) > 0 || w.metric("slots", 1) >= 0 {
			w.t.Errorf("the status is %+v, and there were calls or metrics", s)
		}
	})
}

func TestWrongCommandsAreRefusedBeforeAnythingMoves(t *testing.T) {
	withWorld(t, 1, func(w *world) {
		w.write(100, 9)
		w.addSpares(2)
		w.refused(Command{Verb: Grow}, "shard 2 needs 3 spares, and has 2")
		w.addSpares(1)
		w.refused(Command{Verb: Grow, Spares: []string{"n000", "n001", "x"}}, "x is no spare")
		w.set(func() {
			w.spares[1].DiskTotal = 55 * sampleBytes
		})
		w.refused(Command{Verb: Grow, History: placement.HistoryAll}, "a disk of shard 2 would be 90 % full")
		w.set(func() {
			w.spares[1].DiskTotal = 0
			w.settings.BytesMax = 40 * sampleBytes
		})
		w.refused(Command{Verb: Grow, History: placement.HistoryAll}, "retention.size")
		w.set(func() { w.settings.BytesMax = 0 })

		w.do(Command{Verb: Grow, History: placement.HistoryAll})
		w.do(Command{Verb: Pause})
		w.addSpares(3)
		w.refused(Command{Verb: Grow}, "a grow is under way")
		time.Sleep(time.Minute)
		w.says(1, "gives history to 2, paused")
		w.refused(Command{Verb: Grow}, "moves are paused")
		w.refused(Command{Verb: Drain, Shard: 2}, "moves are paused")
		w.do(Command{Verb: Resume})
		w.await("the moves", calm, idly)

		w.set(func() { w.shards[1].usage.DiskTotal = 110 * sampleBytes })
		w.refused(Command{Verb: Drain, Shard: 2}, "a disk of shard 1 would be 90 % full")
		w.set(func() { w.shards[1].usage = placement.Usage{Series: 500, SeriesMax: 1000} })
		w.refused(Command{Verb: Drain, Shard: 2}, "about 1000 series")
		w.refused(Command{Verb: Drain, Shard: 2, LoseData: true}, "shard 2 has a majority")
		w.set(func() { w.shards[2].away = true })
		w.refused(Command{Verb: Grow}, "shard 2 has no majority")
		w.refused(Command{Verb: Drain, Shard: 2}, "--lose-data")
	})
}

func TestADetourKeepsItsConditions(t *testing.T) {
	withWorld(t, 1, func(w *world) {
		w.write(100, 9)
		w.grow(1, placement.HistoryNone)
		w.set(func() { w.shards[2].away = true })
		w.detoured(27*time.Second, 2, false)
		w.set(func() { w.shards[1].usage = placement.Usage{Series: 450, SeriesMax: 1000} })
		w.detoured(time.Minute, 2, false)
		w.says(2, "no detour: shard 1 would have about 900 series")
		w.set(func() { w.shards[1].usage = placement.Usage{DiskTotal: 120 * sampleBytes} })
		w.detoured(10*time.Second, 2, false)
		w.says(2, "no detour: a disk of shard 1 is more than 80 % full")
		w.set(func() { w.shards[1].usage = placement.Usage{} })
		w.detoured(5*time.Second, 2, true)
		w.says(2, "no majority")
		if w.metric("detour", 2) != 1 || w.metric("leaderless", 2) != 1 || w.metric("slots", 1) != placement.Slots {
			w.t.Error("the metrics do not show the detour")
		}
		time.Sleep(time.Minute)
		if idle := w.metric("move_idle_seconds", 2); idle != 0 {
			w.t.Errorf("a shard that has nothing to move is idle for %v s", idle)
		}

		// Five minutes of soundness count from the last failure.
		w.write(20, 0)
		w.set(func() { w.shards[2].away = false })
		w.detoured(4*time.Minute, 2, true)
		w.set(func() { w.shards[2].full = true })
		time.Sleep(5 * time.Second)
		w.set(func() {
			w.shards[2].full = false
			w.shards[2].slow = true
		})
		w.detoured(4*time.Minute, 2, true)

		// A deletion that is carried out after the return would take samples that were written since.
		w.delete(0)
		time.Sleep(2 * time.Minute)
		w.write(40, 0)
		w.says(2, "has yet to carry out a deletion")
		w.set(func() {
			w.shards[2].slow = false
			w.catchUpLocked()
			w.checkLocked()
		})
		w.detoured(5*time.Second, 2, false)
		w.await("the moves", calm, idly)
		today := time.Now().UnixMilli() / day * day
		if holds := w.Logged().Holds; len(holds) != 1 || holds[0].Before != today {
			w.t.Errorf("shard 1 should keep the days before the detour, and no other: %.300s", w.Logged().Encode())
		}
	})
}

func TestAFullShardGetsADetourAndTheClusterCanGrow(t *testing.T) {
	withWorld(t, 1, func(w *world) {
		w.write(90, 9)
		w.grow(1, placement.HistoryAll)
		w.set(func() { w.shards[2].full = true })
		w.detoured(40*time.Second, 2, true)
		w.write(20, 0)
		had := locked(w, func() int { return len(w.shards[2].stored) })
		w.grow(1, placement.HistoryAll)
		if has := locked(w, func() int { return len(w.shards[2].stored) }); has >= had {
			w.t.Errorf("the full shard had %d samples, and has %d", had, has)
		}
		w.set(func() { w.shards[2].full = false })
		w.detoured(returnAfter+10*time.Second, 2, false)
		w.await("the moves", calm, idly)
		w.expectEven()
	})
}

func TestAStuckMoveShowsInTheMetrics(t *testing.T) {
	withWorld(t, 1, func(w *world) {
		w.write(20, 3)
		w.grow(1, placement.HistoryAll)
		w.do(Command{Verb: Drain, Shard: 2})
		w.set(func() { w.shards[2].away = true })
		time.Sleep(100 * time.Second)
		w.refused(Command{Verb: Drain, Shard: 3}, "there is no shard 3")
		w.do(Command{Verb: Drain, Shard: 2}) // It is under way.
		if idle := w.metric("move_idle_seconds", 2); idle < 90 || w.Logged().Shard(2).State != placement.Draining {
			w.t.Errorf("the move is idle for %v s, and the shard is %s", idle, w.Logged().Shard(2).State)
		}
	})
}

func TestALostShardIsForgotten(t *testing.T) {
	withWorld(t, 1, func(w *world) {
		w.write(300, 9)
		w.set(func() { w.settings.DetourAfter = 0 })
		w.grow(2, placement.HistoryNone)
		w.write(30, 0)
		w.set(func() { w.shards[3].away = true })
		w.detoured(time.Minute, 3, false)
		lost := w.do(Command{Verb: Drain, Shard: 3, LoseData: true, DryRun: true}).Lost
		w.set(func() {
			for s := range w.shards[3].stored {
				if s.time < lost.Days[0] {
					w.t.Errorf("%v is lost, and older than the listed days %v", s, lost.Days)
				}
			}
		})
		if len(lost.Days) != 1 || lost.Slots != placement.Slots/3 {
			w.t.Errorf("the loss is %+v, although the older days stayed in shard 1", lost)
		}
		w.do(Command{Verb: Drain, Shard: 3, LoseData: true})
		w.says(3, "ended; its samples were given up")
		w.expectEven()
	})
}

func TestTheSettingGrowsButDoesNotUndoADrain(t *testing.T) {
	withWorld(t, 1, func(w *world) {
		w.write(20, 3)
		w.set(func() { w.settings.GrowAuto = true })
		w.addSpares(3)
		serving := func(count int) func(*placement.Map) bool {
			return func(m *placement.Map) bool { return calm(m) && len(m.Serving()) == count }
		}
		w.await("the second shard", serving(2), idly)
		id := w.Logged().Shard(2).ID
		w.do(Command{Verb: Drain, Shard: 2})
		w.await("its end", serving(1), idly)
		time.Sleep(3 * time.Minute)
		w.says(2, "ended")

		spares := w.nodes[0].options.Spares()
		w.set(func() { w.spares = nil })
		time.Sleep(restFor + 5*time.Second)
		w.set(func() { w.spares = spares })
		w.await("the second shard again", serving(2), idly)
		if s := w.Logged().Shard(2); s.ID == id || fmt.Sprint(s.Retired) != "["+id+"]" {
			w.t.Errorf("the shard has the id %s, and has retired %v", s.ID, s.Retired)
		}
	})
}

func TestPlanEstimatesOtherSizes(t *testing.T) {
	withWorld(t, 1, func(w *world) {
		w.write(1000, 9)
		w.set(func() { w.shards[1].usage.Series = 1000 })
		o := w.do(Command{Verb: Plan, Nodes: 31, Price: 500, History: placement.HistoryAll})
		// Each of three nodes fetches 900 MiB at 1 MiB per second.
		if len(o.Loads) != 10 || o.Loads[9].Series != 99 || o.Days != 10 || (o.Seconds+5)/10 != 270 || o.MonthlyCost != 15500 {
			w.t.Errorf("the plan is %+v", o)
		}
		if w.Logged().Revision != 0 {
			w.t.Error("the plan has changed the map")
		}
		w.grow(2, placement.HistoryAll)
		if o := w.do(Command{Verb: Plan, Nodes: 3}); len(o.Loads) != 1 || (o.Loads[0].Bytes+sampleBytes/2)/sampleBytes != 1000 {
			w.t.Errorf("the plan is %+v", o)
		}
		w.refused(Command{Verb: Plan, Nodes: 2}, "shard 1 has 3 nodes")
	})
}
