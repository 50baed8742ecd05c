package placement

import (
	"fmt"
	"math"
	"slices"

	"github.com/varve-db/varve/internal/invariant"
)

// Next returns the map that follows m after edit has changed a copy. It raises the revision, and
// the version if owners, holders or layouts have changed.
func (m *Map) Next(edit func(next *Map) error) (*Map, error) {
	next, err := Decode(m.Encode())
	if err == nil {
		err = edit(next)
	}
	if err != nil {
		return nil, err
	}
	next.Holds = slices.DeleteFunc(next.Holds, func(h Hold) bool { return h.Slots.Empty() })
	next.Placed = slices.DeleteFunc(next.Placed, Placed.atRest)
	next.evenKeys()
	next.Revision = m.Revision + 1
	next.Version = m.Version
	if !next.placesLike(m) || !next.Layouts.Equal(m.Layouts) {
		next.Version++
	}
	for i := range next.Shards {
		s := &next.Shards[i]
		invariant.Check(s.Slots.Without(m.owned(s.Number)).Intersect(s.Erasing).Empty(),
			"a shard is given no slot that it has yet to erase", uint64(s.Number), next.Revision)
	}
	return Decode(next.Encode()) // which checks it, and drops an index that edit may have built
}

// DiffersOnlyInKeys reports whether the maps are equal but for the places of keys, and one of them has some.
func (m *Map) DiffersOnlyInKeys(other *Map) bool {
	var rest [2]string
	for i, one := range []*Map{m, other} {
		bare, err := Decode(one.Encode())
		if err != nil {
			return false
		}
		bare.Revision = 0
		bare.Placed = nil
		bare.KeySlots = nil
		bare.Attempts = 0
		bare.Drops = nil
		rest[i] = string(bare.Encode())
	}
	return rest[0] == rest[1] && len(m.Placed)+len(other.Placed) > 0
}

// placesLike reports whether both maps have the same owners and holders.
func (m *Map) placesLike(other *Map) bool {
	for n := First; int(n) <= max(len(m.Shards), len(other.Shards)); n++ {
		if m.owned(n) != other.owned(n) {
			return false
		}
	}
	return slices.EqualFunc(m.Holds, other.Holds, func(a, b Hold) bool {
		return a.Shard == b.Shard && a.Before == b.Before && a.Slots == b.Slots
	})
}

func (m *Map) owned(n Number) Set {
	if s := m.Shard(n); s != nil {
		return s.Slots
	}
	return Set{}
}

// Switch gives slots to a shard, in an edit of Next. Their owners become holders without a bound,
// whose samples are to move from the time moveFrom on.
func (m *Map) Switch(slots Set, to Number, moveFrom int64) error {
	target := m.Shard(to)
	if target == nil || target.State != Active || to != First && target.ID == "" {
		return fmt.Errorf("shard %d accepts no slots: it is not active", to)
	}
	slots = slots.Without(target.Slots)
	if pending := slots.Intersect(target.Erasing); !pending.Empty() {
		return fmt.Errorf("shard %d has yet to erase %d of the slots that it would get", to, pending.Len())
	}
	for i := range m.Holds {
		if h := &m.Holds[i]; h.Shard == to {
			h.Slots = h.Slots.Without(slots)
		}
	}
	for i := range m.Shards {
		s := &m.Shards[i]
		if lost := s.Slots.Intersect(slots); !lost.Empty() {
			s.Slots = s.Slots.Without(lost)
			m.Holds = append(m.Holds, Hold{Shard: s.Number, Slots: lost, Before: Unbounded, MoveFrom: moveFrom})
		}
	}
	target.Slots = target.Slots.Union(slots)
	return nil
}

// Bound records, in an edit of Next, that a holder has no sample of the slots at or after before.
// math.MinInt64 ends the hold.
func (m *Map) Bound(holder Number, slots Set, before int64) { m.lower(holder, slots, before) }

// Moved records, in an edit of Next, that the owners have a holder's samples of the slots from before
// on. The holder is to erase them. math.MinInt64 ends the hold.
func (m *Map) Moved(holder Number, slots Set, before int64) {
	if lowered := m.lower(holder, slots, before); !lowered.Empty() {
		s := m.Shard(holder)
		s.Erasing = s.Erasing.Union(lowered)
	}
}

// lower returns the slots whose bound was higher.
func (m *Map) lower(holder Number, slots Set, before int64) (lowered Set) {
	for i := range len(m.Holds) {
		h := m.Holds[i]
		h.Slots = h.Slots.Intersect(slots)
		if h.Shard != holder || h.Before <= before || h.Slots.Empty() {
			continue
		}
		m.Holds[i].Slots = m.Holds[i].Slots.Without(h.Slots)
		lowered = lowered.Union(h.Slots)
		h.Before = before
		like := slices.IndexFunc(m.Holds, func(o Hold) bool { return o.Shard == holder && o.Before == before && o.MoveFrom == h.MoveFrom })
		switch {
		case before == math.MinInt64:
		case like >= 0:
			m.Holds[like].Slots = m.Holds[like].Slots.Union(h.Slots)
		default:
			m.Holds = append(m.Holds, h)
		}
	}
	return lowered
}
