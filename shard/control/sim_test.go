package control

import (
	"fmt"
	"slices"
	"testing"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/seeds"
)

// The cluster grows, drains, cancels and loses shards for a while, under writes, deletions, new leaders and
// calls that fail or come twice. The world checks the invariants at each change of the map.
func TestSimulatedClusters(t *testing.T) {
	seed := seeds.Of(t)
	runs := [][]int{{3, 5, 4, 6}, {3, 33}}
	if seeds.Long() {
		runs = slices.Repeat([][]int{{3, 4, 5, 4, 3, 7, 6, 12}, {3, 10, 9, 20, 33, 32, 31, 33}, {2, 1, 3, 2, 3}}, 4)
	}
	for i, sizes := range runs {
		t.Run(fmt.Sprint(sizes), func(t *testing.T) {
			withWorld(t, seed+uint64(i), func(w *world) {
				w.set(func() { w.unruly = true })
				w.write(150, 3)
				for _, size := range sizes {
					w.resize(size)
					if size > 1 && (size < 6 || len(runs) > 2) {
						w.outage()
					}
					if size > 2 && (size < 5 || len(runs) > 2) {
						w.waver()
					}
					w.replay()
				}
				w.set(w.checkLocked)
			})
		})
	}
}

func (w *world) roll(n int) int { return locked(w, func() int { return w.random.IntN(n) }) }

// live does what goes on in a cluster all the time.
func (w *world) live() {
	switch w.roll(40) {
	case 0:
		w.elect()
	case 1:
		w.delete(w.roll(4))
	case 2, 3, 4, 5:
		w.write(2, 3)
	default:
		w.write(1, 0)
	}
}

// resize grows to a number of shards or drains one, and expects even slots by the fewest moves.
func (w *world) resize(size int) {
	before := w.Logged()
	had := before.Sharers()
	w.set(func() {
		w.copies = 0
		for n, s := range w.shards {
			for one := range s.stored {
				w.origin[one] = n
			}
		}
	})
	least := placement.Slots * (size - len(had)) / size
	if size > len(had) {
		w.addSpares(3*(size-len(had)) - len(w.nodes[0].options.Spares()))
		history := []placement.History{placement.HistoryAuto, placement.HistoryAll, placement.HistoryNone}[w.roll(3)]
		if o := w.do(Command{Verb: Grow, History: history}); len(o.Warnings) > 0 {
			w.t.Errorf("spares of three zones give %v", o.Warnings)
		}
	} else {
		drained := had[1+w.roll(len(had)-1)]
		least = before.Shard(drained).Slots.Len()
		w.do(Command{Verb: Drain, Shard: drained})
	}
	w.await(fmt.Sprint(size, " shards"), func(m *placement.Map) bool { return calm(m) && len(m.Serving()) == size }, w.live)
	w.expectEven()
	moved := 0
	for slot, owner := range w.Logged().Owners() {
		if before.Owners()[slot] != owner {
			moved++
		}
	}
	if moved*10 > least*11 {
		w.t.Errorf("%d slots have moved on the way to %d shards, and %d had to", moved, size, least)
	}
	w.set(func() {
		astray := 0
		for one, origin := range w.origin {
			if origin != w.current.Owners()[one.slot] {
				astray++
			}
		}
		if w.copies*10 > astray*11 {
			w.t.Errorf("%d samples were copied, and %d were not at their owner", w.copies, astray)
		}
	})
}

// waver drains any shard, the first too, and cancels that after a random number of steps.
func (w *world) waver() {
	all := w.Logged().Sharers()
	n := all[w.roll(len(all))]
	if !w.cancelAfter(n, w.roll(30)) {
		w.await("the end of the drain", calm, w.live)
		nodes := w.Logged().Shard(n).Nodes // Earlier drains have left further spares.
		w.do(Command{Verb: Grow, Spares: []string{nodes[0].Name, nodes[1].Name, nodes[2].Name}})
	}
	w.await("the shard's return", calm, w.live)
	w.expectEven()
}

// expectEven expects equal shares, and the map at every shard.
func (w *world) expectEven() {
	m := w.Logged()
	share := placement.Slots / len(m.Sharers())
	for _, n := range m.Sharers() {
		if has := m.Shard(n).Slots.Len(); has < share || has > share+1 {
			w.t.Errorf("shard %d has %d slots, and its share is %d", n, has, share)
		}
	}
	w.await("the map at all shards", func(m *placement.Map) bool {
		return locked(w, func() bool {
			return !slices.ContainsFunc(m.Serving(), func(n placement.Number) bool { return w.shards[n].logged.Revision < m.Revision })
		})
	}, idly)
}

// outage takes one or two shards away until their slots are lent out, and expects the same slots back.
func (w *world) outage() {
	before := w.Logged()
	all := before.Serving()[1:]
	first := w.roll(len(all))
	absent := slices.Compact([]placement.Number{all[first], all[(first+w.roll(2))%len(all)]})
	for _, n := range absent {
		w.set(func() { w.shards[n].away = true })
		w.await("a detour", func(m *placement.Map) bool { return m.Shard(n).Detour != nil }, w.live)
	}
	w.delete(1)
	w.write(10, 3)
	w.set(func() {
		for _, n := range absent {
			w.shards[n].away = false
		}
		w.catchUpLocked()
	})
	writeSeldom := func() { w.write(w.roll(8)/7, 3) }
	w.await("the slots' return", func(m *placement.Map) bool {
		return !slices.ContainsFunc(absent, func(n placement.Number) bool { return m.Shard(n).Detour != nil })
	}, writeSeldom)
	w.await("the end of the moves", calm, w.live)
	if *w.Logged().Owners() != *before.Owners() {
		w.t.Errorf("the owners differ after the outage of %v", absent)
	}
	w.expectEven()
}

// replay delivers all earlier commands again, and expects that none acts.
func (w *world) replay() {
	w.do(Command{Verb: Pause})
	w.do(Command{Verb: Resume})
	before := w.Logged()
	for _, r := range locked(w, func() []call.Request { return slices.Clone(w.late) }) {
		_, _ = w.pass(w.t.Context(), locked(w, func() int { return w.leader }), r) // Most are refused.
		if m := w.Logged(); m.Command != before.Command || m.Paused || !slices.Equal(m.Sharers(), before.Sharers()) {
			w.t.Errorf("a late command has acted: %s", r.Body)
		}
	}
	w.set(func() { w.late = w.late[max(len(w.late)-4, 0):] })
}
