package placement

import (
	"cmp"
	"fmt"
	"slices"
)

// KeyMove takes slots of a keyspace or a database from one shard to another.
type KeyMove struct {
	// Attempt is set once the map records the move. No number is used twice.
	Attempt uint64 `json:"attempt,omitempty"`
	From    Number `json:"from"`
	To      Number `json:"to"`
	Slots   Set    `json:"slots"`
}

// Involves reports whether a shard gives or takes. The move may be nil.
func (k *KeyMove) Involves(n Number) bool { return k != nil && (k.From == n || k.To == n) }

// SlotsOf returns the slots of a name that a shard is to serve.
func (m *Map) SlotsOf(name Name, n Number) Set { return slotsOf(m.PartsOf(name), n) }

func slotsOf(parts []Part, n Number) Set {
	for i := range parts {
		if parts[i].Shard == n {
			return parts[i].Slots
		}
	}
	return Set{}
}

// Arrived reports whether a name lies where it is wanted.
func (m *Map) Arrived(name Name) bool {
	p := m.PlaceOf(name)
	return p == nil || slices.Equal(p.Parts, m.Goal(p))
}

// MovesOf returns the moves that take an entry to its goal.
func (m *Map) MovesOf(p *Placed) (moves []KeyMove) {
	goal := m.Goal(p)
	for i := range p.Parts {
		for j := range goal {
			from, to := &p.Parts[i], &goal[j]
			if slots := from.Slots.Intersect(to.Slots); from.Shard != to.Shard && !slots.Empty() {
				moves = append(moves, KeyMove{From: from.Shard, To: to.Shard, Slots: slots})
			}
		}
	}
	return moves
}

// SlotsLeft returns how many slots of an entry have yet to move.
func (m *Map) SlotsLeft(p *Placed) (count int) {
	for i := range p.Parts {
		count += p.Parts[i].Slots.Without(slotsOf(m.Goal(p), p.Parts[i].Shard)).Len()
	}
	return count
}

// Begin records an attempt, in an edit of Next.
func (m *Map) Begin(p *Placed, k KeyMove) {
	if m.Attempts == 0 { // No shard has rows yet that could be out of date.
		for i := range m.Shards {
			m.Shards[i].Settled = m.Shards[i].ID
		}
	}
	m.Attempts++
	k.Attempt = m.Attempts
	p.Move = &k
}

// Decide commits or aborts the entry's attempt, in an edit of Next.
func (p *Placed) Decide(commit bool) {
	if commit {
		p.Give(p.Move.Slots, p.Move.To)
	}
	p.unsettle(p.Move.From, p.Move.To)
	p.Move = nil
}

func (p *Placed) unsettle(shards ...Number) {
	p.Settling = append(p.Settling, shards...)
	slices.Sort(p.Settling)
	p.Settling = slices.Compact(p.Settling)
}

// Unsettled reports whether a shard has other logs than those whose rows were last compared with the map.
// It is new, or was reset or restored.
func (m *Map) Unsettled(n Number) bool {
	s := m.Shard(n)
	return m.Attempts > 0 && s.Settled != s.ID
}

// HasKeys reports whether a shard has keys, or takes part in a move of keys.
func (m *Map) HasKeys(n Number) bool {
	for i := range m.Placed {
		if p := &m.Placed[i]; !slotsOf(p.Parts, n).Empty() || p.Move.Involves(n) || slices.Contains(p.Settling, n) {
			return true
		}
	}
	return n == First
}

// FreeOfKeys reports whether keys do not keep a draining shard from ending.
func (m *Map) FreeOfKeys(n Number) bool {
	return !m.HasKeys(n) && (m.Attempts == 0 || m.Shard(n).Vacated)
}

// evenKeys divides KeySlots evenly among the sharers, and changes as few slots as it can. A detour changes none.
func (m *Map) evenKeys() {
	sharers := m.Sharers()
	if len(sharers) == 0 || !slices.ContainsFunc(m.Placed, func(p Placed) bool { return p.Wanted == All }) {
		m.KeySlots = nil
		return
	}
	if len(m.KeySlots) == 0 {
		m.KeySlots = onFirst
	}
	parts := make([]Part, len(sharers))
	for i, n := range sharers {
		parts[i] = Part{n, slotsOf(m.KeySlots, n)}
	}
	slices.SortStableFunc(parts, func(a, b Part) int { return cmp.Compare(b.Slots.Len(), a.Slots.Len()) })
	surplus := func(i int) int { return parts[i].Slots.Len() - (Slots+len(parts)-1-i)/len(parts) }
	free := Everything
	for i := range parts {
		parts[i].Slots = parts[i].Slots.Without(parts[i].Slots.highest(surplus(i)))
		free = free.Without(parts[i].Slots)
	}
	for i := range slices.Backward(parts) {
		taken := free.highest(-surplus(i))
		parts[i].Slots = parts[i].Slots.Union(taken)
		free = free.Without(taken)
	}
	slices.SortFunc(parts, func(a, b Part) int { return cmp.Compare(a.Shard, b.Shard) })
	m.KeySlots = parts
}

// WantedOn returns what is to lie whole on a shard other than the first.
func (m *Map) WantedOn(n Number) (names []Name) {
	for i := range m.Placed {
		if m.Placed[i].Wanted == n {
			names = append(names, m.Placed[i].Name)
		}
	}
	return names
}

// unwant sends to the first shard what was wanted on another.
func (m *Map) unwant(n Number) {
	for i := range m.Placed {
		if p := &m.Placed[i]; p.Wanted == n {
			p.Wanted = First
		}
	}
}

// KeyShare is a number of slots of a keyspace or database.
type KeyShare struct {
	Name
	Slots int `json:"slots"`
}

// String returns the share for messages.
func (k KeyShare) String() string {
	if k.Slots == Slots {
		return k.Name.String()
	}
	return fmt.Sprintf("%d slots of %s", k.Slots, k.Name)
}

// KeysOn returns what a shard other than the first has.
func (m *Map) KeysOn(n Number) (shares []KeyShare) {
	for i := range m.Placed {
		if count := slotsOf(m.Placed[i].Parts, n).Len(); count > 0 {
			shares = append(shares, KeyShare{m.Placed[i].Name, count})
		}
	}
	return shares
}

// KeysGained returns what has come to a shard since an earlier map.
func (m *Map) KeysGained(then *Map, n Number) (shares []KeyShare) {
	for i := range m.Placed {
		name := m.Placed[i].Name
		if count := m.SlotsOf(name, n).Without(then.SlotsOf(name, n)).Len(); count > 0 {
			shares = append(shares, KeyShare{name, count})
		}
	}
	return shares
}

// giveUpKeys gives the slots of a shard that ends to the first shard, without their keys.
func (m *Map) giveUpKeys(n Number) {
	m.unwant(n)
	for i := range m.Placed {
		p := &m.Placed[i]
		if p.Move.Involves(n) {
			p.Decide(false)
		}
		if lost := slotsOf(p.Parts, n); !lost.Empty() {
			p.Give(lost, First)
			p.unsettle(First)
		}
		p.Settling = slices.DeleteFunc(p.Settling, func(other Number) bool { return other == n })
	}
}
