package placement

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// Home returns the slots that a shard would own if no shard were on a detour.
func (m *Map) Home(n Number) Set {
	home := m.owned(n)
	for i := range m.Shards {
		switch s := &m.Shards[i]; {
		case s.Detour == nil:
		case s.Number == n:
			home = home.Union(s.Detour.Slots)
		default:
			home = home.Without(s.Detour.Slots)
		}
	}
	return home
}

// Moves reports whether samples of the hold have yet to move.
func (h *Hold) Moves() bool { return h.MoveFrom < h.Before }

// held returns the slots of a shard's holds.
func (m *Map) held(n Number) (slots Set) {
	for i := range m.Holds {
		if h := &m.Holds[i]; h.Shard == n {
			slots = slots.Union(h.Slots)
		}
	}
	return slots
}

// highest returns the n highest slots of s, or all.
func (s Set) highest(n int) (taken Set) {
	for slot := Slots - 1; slot >= 0 && n > 0; slot-- {
		switch {
		case s[slot/64] == 0:
			slot -= slot % 64
		case s.Has(Slot(slot)):
			taken.Add(Slot(slot))
			n--
		}
	}
	return taken
}

// transfer is a change of the slots' home.
type transfer struct {
	from, to Number
	slots    Set
}

// even returns the fewest transfers after which the sharers have all slots, in equal parts. It is
// fewest because no shard both gives and takes, and those that have most keep the remainder.
func (m *Map) even(sharers []Number) ([]transfer, error) {
	if len(sharers) == 0 {
		return nil, errors.New("no shard is left to get the slots")
	}
	homes := make([]Set, len(m.Shards)+1)
	surplus := make([]int, len(m.Shards)+1)
	for n := First; int(n) <= len(m.Shards); n++ {
		homes[n] = m.Home(n)
		surplus[n] = homes[n].Len()
	}
	sharers = slices.Clone(sharers)
	slices.SortStableFunc(sharers, func(a, b Number) int { return cmp.Compare(surplus[b], surplus[a]) })
	for i, n := range sharers {
		surplus[n] -= (Slots + len(sharers) - 1 - i) / len(sharers)
	}
	var transfers []transfer
	// A shard first takes slots that it holds, since their history need not move.
	for _, wanted := range []func(Number) Set{m.held, func(Number) Set { return Range(0, Slots) }} {
		for _, to := range sharers {
			open := wanted(to).Without(m.Shard(to).Erasing)
			for from := First; int(from) <= len(m.Shards); from++ {
				slots := homes[from].Intersect(open).highest(min(surplus[from], -surplus[to]))
				if slots.Empty() {
					continue
				}
				homes[from] = homes[from].Without(slots)
				surplus[from] -= slots.Len()
				surplus[to] += slots.Len()
				transfers = append(transfers, transfer{from, to, slots})
			}
		}
	}
	for _, n := range sharers {
		if surplus[n] < 0 {
			return nil, fmt.Errorf("shard %d has yet to erase slots that it would get", n)
		}
	}
	return transfers, nil
}

// rehome carries out transfers, after which the former owners hold samples that do not move.
// A shard on a detour gets its new slots when it returns.
func (m *Map) rehome(transfers []transfer) error {
	for _, t := range transfers {
		m.Shard(t.to).Returning = false
		if d := m.Shard(t.from).Detour; d != nil {
			d.Slots = d.Slots.Without(t.slots)
		}
		if d := m.Shard(t.to).Detour; d != nil {
			d.Slots = d.Slots.Union(t.slots)
			continue
		}
		if err := m.Switch(t.slots, t.to, Unbounded); err != nil {
			return err
		}
	}
	return nil
}

// lend gives all slots that a shard owns to the takers, in parts that are as equal as their erasures allow.
func (m *Map) lend(from Number, takers []Number) error {
	rest := m.owned(from)
	parts := make([]Set, len(takers))
	for _, evenly := range []bool{true, false} {
		for i, to := range takers {
			count := Slots
			if evenly {
				count = (rest.Len() + len(takers) - i - 1) / (len(takers) - i)
			}
			part := rest.Without(m.Shard(to).Erasing).highest(count)
			parts[i] = parts[i].Union(part)
			rest = rest.Without(part)
		}
	}
	switch {
	case rest.Empty():
	case len(takers) == 0:
		return errors.New("no other shard accepts samples")
	default:
		return fmt.Errorf("the other shards have yet to erase %d of its slots", rest.Len())
	}
	for i, to := range takers {
		if err := m.Switch(parts[i], to, Unbounded); err != nil {
			return err
		}
	}
	return nil
}

// schedule sets the time from which on a holder's samples of some slots are to move.
func (m *Map) schedule(holder Number, slots Set, moveFrom func(present int64) int64) {
	for i := range len(m.Holds) {
		h := m.Holds[i]
		if h.Shard != holder {
			continue
		}
		h.Slots = h.Slots.Intersect(slots)
		h.MoveFrom = moveFrom(h.MoveFrom)
		if h.MoveFrom != m.Holds[i].MoveFrom {
			m.Holds[i].Slots = m.Holds[i].Slots.Without(h.Slots)
			m.Holds = append(m.Holds, h)
		}
	}
	m.mergeHolds()
}

// atLatest is an argument of schedule that makes nothing move less.
func atLatest(t int64) func(int64) int64 { return func(present int64) int64 { return min(present, t) } }

// mergeHolds joins the holds that differ in their slots alone, and drops empty ones.
func (m *Map) mergeHolds() {
	type kind struct {
		shard            Number
		before, moveFrom int64
	}
	places := map[kind]int{}
	merged := m.Holds[:0]
	for _, h := range m.Holds {
		k := kind{h.Shard, h.Before, h.MoveFrom}
		if place, known := places[k]; known {
			merged[place].Slots = merged[place].Slots.Union(h.Slots)
		} else if !h.Slots.Empty() {
			places[k] = len(merged)
			merged = append(merged, h)
		}
	}
	m.Holds = merged
}
