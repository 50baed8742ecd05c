package placement

import (
	"fmt"
	"slices"
	"testing"
)

func TestSlotsOfKeysStayEvenByTheFewestMoves(t *testing.T) {
	split := Name{Keyspace, "split"}
	m := Initial()
	change := func(what string, least int, edit func(next *Map) error) {
		t.Helper()
		next, err := m.Next(edit)
		if err != nil {
			t.Fatal(err)
		}
		moved, share := 0, Slots/len(next.Sharers())
		for _, n := range next.Sharers() {
			has := slotsOf(next.KeySlots, n)
			if moved += has.Without(slotsOf(m.Goal(&Placed{}), n)).Len(); has.Len() < share || has.Len() > share+1 {
				t.Errorf("%s: shard %d gets %d slots", what, n, has.Len())
			}
		}
		if moved != least {
			t.Errorf("%s: %d slots move, and %d have to", what, moved, least)
		}
		m = next
	}
	change("the split", 0, func(next *Map) error { return next.Want(split, All) })
	for n := Number(2); n <= 7; n++ {
		change(fmt.Sprint("shard ", n), Slots/int(n), func(next *Map) error {
			next.Shards = append(next.Shards, Shard{Number: n, ID: "id", State: Active})
			return next.Want(Name{Database, fmt.Sprint(n)}, n)
		})
	}
	change("a detour", 0, func(next *Map) error { return (&Planner{Sound: next.Serving()}).Detour(next, 1) })
	change("its end", 0, func(next *Map) error { return next.Return(1) })
	change("a drain", slotsOf(m.KeySlots, 3).Len(), func(next *Map) error {
		plan, err := new(Planner).Drain(next, 3)
		if slices.Contains(plan.Keys, KeyTransfer{KeyShare: KeyShare{Name{Database, "3"}, Slots}}) || len(plan.Keys) != 6 {
			t.Errorf("the plan moves %v", plan.Keys)
		}
		return err
	})
}
