package control

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/placement"
)

// cancelAfter drains a shard, and cancels that after some steps: copies, or changes of the map.
// It reports whether the cancel came before the shard's end.
func (w *world) cancelAfter(n placement.Number, steps int) bool {
	w.do(Command{Verb: Drain, Shard: n})
	progress := func() int { return w.copies + int(w.current.Revision) }
	for range steps {
		for before := locked(w, progress); locked(w, progress) == before && !calm(w.Logged()); {
			time.Sleep(5 * time.Millisecond)
		}
	}
	_, err := w.nodes[1].Do(w.t.Context(), Command{Verb: Cancel, Shard: n})
	if err != nil && !strings.Contains(err.Error(), "has ended") {
		w.t.Fatal(err)
	}
	return err == nil
}

// The world checks at each map that no sample is lost.
//
//test:unraced
func TestADrainIsCancelledAtEachStepAndRunsAgain(t *testing.T) {
	for steps, inTime := 0, true; inTime && !t.Failed(); steps++ {
		for _, waits := range []bool{false, true} {
			withWorld(t, 1, func(w *world) {
				w.write(60, 1)
				w.grow(2, placement.HistoryAll)
				time.Sleep(time.Minute) // The mover records the first day at once.
				if inTime = w.cancelAfter(2, steps); !inTime {
					if steps < 10 {
						w.t.Errorf("the drain has only %d steps", steps)
					}
					return
				}
				copies := locked(w, func() int { return w.copies })
				if waits {
					w.await("the shard's return", calm, idly)
					w.expectEven()
					w.says(2, "ok")
					if more := locked(w, func() int { return w.copies }) - copies; more > 5 {
						w.t.Errorf("%d samples were copied after the cancel", more)
					}
				} else {
					w.set(func() { w.shards[2].full = true }) // So it gets no slots before the next drain.
					w.await("the erasures", func(m *placement.Map) bool { return moving(m) == nil }, idly)
				}
				w.write(10, 1)
				w.do(Command{Verb: Drain, Shard: 2})
				w.await("the end", func(m *placement.Map) bool { return m.Shard(2).State == placement.Ended }, idly)
			})
		}
	}
}

func TestShard1GivesUpItsSlotsAndStays(t *testing.T) {
	withWorld(t, 1, func(w *world) {
		w.write(60, 2)
		w.grow(1, placement.HistoryNone)
		if _, err := w.nodes[1].Do(w.t.Context(), Command{Verb: Drain, Shard: 1}); !errors.Is(err, ErrInvalid) {
			w.t.Errorf("with one other shard: %v", err)
		}
		w.grow(1, placement.HistoryNone)
		w.do(Command{Verb: Drain, Shard: 1})
		w.says(1, "draining; gives history to 2, 3")
		w.await("the moves", calm, idly)
		w.says(1, "ok")
		w.refused(Command{Verb: Drain, Shard: 3}, "cancel --shard=1 first")
		w.refused(Command{Verb: Plan, Nodes: 6}, "needs 9 nodes")
		if o := w.do(Command{Verb: Plan, Nodes: 12}); len(o.Loads) != 4 || o.Loads[0].Slots != 0 {
			w.t.Errorf("12 nodes have the loads %+v", o.Loads)
		}

		// Neither a grow, a plain cancel nor a detour gives it slots.
		w.grow(1, placement.HistoryAll)
		if o := w.do(Command{Verb: Cancel}); !o.Cancelled.Empty() {
			w.t.Errorf("a cluster at rest cancels %+v", o.Cancelled)
		}
		w.set(func() { w.shards[4].away = true })
		w.detoured(40*time.Second, 4, true)
		w.do(Command{Verb: Drain, Shard: 4, LoseData: true})
		if has := locked(w, func() int { return len(w.shards[1].stored) }); has > 0 || len(w.Logged().Gives(1)) > 0 {
			w.t.Errorf("shard 1 has %d samples, and the map is %s", has, w.Logged().Encode())
		}
		w.do(Command{Verb: Cancel, Shard: 1})
		w.await("its share", calm, idly)
		if slots := w.Logged().Shard(1).Slots.Len(); slots != placement.Slots/3 {
			w.t.Errorf("shard 1 has %d slots", slots)
		}

		w.do(Command{Verb: Drain, Shard: 1})
		w.await("the moves", calm, idly)
		w.set(func() { w.shards[2].away, w.shards[3].away = true, true })
		if o := w.do(Command{Verb: Drain, Shard: 3, LoseData: true}); !strings.Contains(o.Warnings[0], "shard 1 gets slots again") {
			w.t.Errorf("the warnings are %q", o.Warnings)
		}
		w.detoured(40*time.Second, 2, true)
	})
}

func TestCancelNeedsNoMajorityOfOtherShards(t *testing.T) {
	withWorld(t, 1, func(w *world) {
		w.write(60, 2)
		w.grow(2, placement.HistoryAll)
		w.do(Command{Verb: Pause})
		w.do(Command{Verb: Drain, Shard: 2})
		w.set(func() { w.shards[2].away, w.shards[3].away = true, true })
		w.do(Command{Verb: Cancel})
		w.elect()
		w.detoured(40*time.Second, 3, true)
		w.says(2, "gets slots only with a majority")

		// A deletion that is carried out after the return would take samples that were written since.
		w.delete(0)
		w.set(func() { w.shards[2].away, w.shards[2].slow = false, true })
		time.Sleep(5 * time.Second)
		w.says(2, "has yet to carry out a deletion")
		w.set(func() {
			w.shards[2].slow = false
			w.catchUpLocked()
		})
		w.detoured(5*time.Second, 2, false)
		w.write(30, 2)
		w.do(Command{Verb: Resume})
		w.set(func() {
			w.shards[3].away = false
			w.catchUpLocked()
		})
		w.detoured(returnAfter+10*time.Second, 3, false)
		w.await("the moves", calm, idly)
		w.expectEven()
	})
}

func TestAGrowIsCancelledAndIsTheWayOutOfADrain(t *testing.T) {
	withWorld(t, 1, func(w *world) {
		w.write(60, 2)
		w.addSpares(3)
		if o := w.do(Command{Verb: Grow}); len(o.Notes) != 2 || !strings.Contains(o.Notes[1], "rule groups stops") {
			w.t.Errorf("the first grow has the notes %q", o.Notes)
		}
		w.do(Command{Verb: Cancel})
		w.says(2, "ended")
		w.do(Command{Verb: Pause})
		w.do(Command{Verb: Grow, History: placement.HistoryAll})
		time.Sleep(10 * time.Second)
		if o := w.do(Command{Verb: Cancel}); !slices.Equal(o.Cancelled.Holders, []placement.Number{1}) || !calm(w.Logged()) {
			w.t.Errorf("%+v leaves the map %s", o.Cancelled, w.Logged().Encode())
		}

		w.write(60, 2)
		w.do(Command{Verb: Drain, Shard: 2})
		w.addSpares(3)
		w.do(Command{Verb: Grow})
		time.Sleep(10 * time.Second)
		w.do(Command{Verb: Resume})
		w.await("the moves", calm, idly)
		w.says(2, "ended")
		w.expectEven()
	})
}
