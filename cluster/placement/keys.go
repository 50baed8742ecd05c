package placement

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
)

// Kind is a kind of data that is placed by key.
type Kind string

// The kinds.
const (
	Keyspace Kind = "keyspace" // on disk; whole or split
	Database Kind = "database" // of documents; always whole
	Redis    Kind = "redis"    // the database of the Redis Cluster listener; always split
)

// All stands for a shard where data is split by slot.
const All Number = 0

// PlacedMax bounds the keyspaces and databases that do not lie whole on the first shard.
const PlacedMax = 1000

// Name names a keyspace or a database.
type Name struct {
	Kind Kind   `json:"kind"`
	Name string `json:"name"`
}

// String returns the name for messages.
func (n Name) String() string {
	if n.Kind == Redis {
		return "the Redis Cluster database"
	}
	return fmt.Sprintf("the %s %s", n.Kind, n.Name)
}

// Part is the slots of keys that one shard has.
type Part struct {
	Shard Number `json:"shard"`
	Slots Set    `json:"slots"`
}

// Placed says where a keyspace or a database lies. It only routes: each shard's own row decides what it serves.
type Placed struct {
	Name
	// Wanted is the shard on which it is to lie, or All.
	Wanted Number `json:"wanted"`
	// Parts have all slots, by ascending shard.
	Parts []Part `json:"parts"`
	// Move is the attempt that is neither committed nor aborted yet.
	Move *KeyMove `json:"move,omitempty"`
	// Settling are the shards whose rows have yet to follow Parts. No further move begins before they have.
	Settling []Number `json:"settling,omitempty"`
	// Since is the revision that has made this entry or has last deleted its keyspace. Release 0.3.0 has left it 0.
	Since uint64 `json:"since,omitempty"`
}

// Everything has all slots.
var Everything = Range(0, Slots)

var onFirst = []Part{{First, Everything}}

// KeySlot returns the slot of a key, which is Redis's: the CRC16 of its {tag}, or of all of it.
func KeySlot(key []byte) Slot {
	if _, rest, opens := bytes.Cut(key, []byte{'{'}); opens {
		if end := bytes.IndexByte(rest, '}'); end > 0 {
			key = rest[:end]
		}
	}
	var crc uint16
	for _, b := range key {
		x := crc>>8 ^ uint16(b)
		x ^= x >> 4
		crc = crc<<8 ^ x<<12 ^ x<<5 ^ x
	}
	return Slot(crc % Slots)
}

func (m *Map) findPlaced(n Name) (int, bool) {
	lower, upper := 0, len(m.Placed)
	for lower < upper {
		middle := (lower + upper) / 2
		if at := m.Placed[middle].Name; cmp.Or(cmp.Compare(at.Kind, n.Kind), cmp.Compare(at.Name, n.Name)) < 0 {
			lower = middle + 1
		} else {
			upper = middle
		}
	}
	return lower, lower < len(m.Placed) && m.Placed[lower].Name == n
}

// PlaceOf returns the entry of a name. It is nil for what lies whole on the first shard, and is to stay there.
func (m *Map) PlaceOf(n Name) *Placed {
	if i, found := m.findPlaced(n); found {
		return &m.Placed[i]
	}
	return nil
}

// PartsOf returns where the keys of a name lie, for reading only.
func (m *Map) PartsOf(n Name) []Part {
	if p := m.PlaceOf(n); p != nil {
		return p.Parts
	}
	return onFirst
}

// OwnerOf returns the shard that has a key.
func (m *Map) OwnerOf(n Name, key []byte) Number {
	parts := m.PartsOf(n)
	if len(parts) > 1 {
		slot := KeySlot(key)
		for i := range parts {
			if parts[i].Slots.Has(slot) {
				return parts[i].Shard
			}
		}
	}
	return parts[0].Shard
}

// Goal returns where the keys of an entry are to lie, for reading only.
func (m *Map) Goal(p *Placed) []Part {
	switch {
	case p.Wanted != All:
		return []Part{{p.Wanted, Everything}}
	case len(m.KeySlots) == 0:
		return onFirst
	}
	return m.KeySlots
}

// Want records on which shard a name is to lie, in an edit of Next. Moves then take it there.
func (m *Map) Want(n Name, shard Number) error {
	if s := m.Shard(shard); shard != All && (s == nil || s.State != Active || s.History != "") {
		return fmt.Errorf("shard %d accepts no keys: it is not active", shard)
	}
	i, found := m.findPlaced(n)
	if !found && shard != First && len(m.Placed) >= PlacedMax {
		return fmt.Errorf("%d keyspaces and databases are placed, which is the limit", PlacedMax)
	}
	if !found {
		m.Placed = slices.Insert(m.Placed, i, Placed{Name: n, Parts: slices.Clone(onFirst), Since: m.Revision + 1})
	}
	m.Placed[i].Wanted = shard
	return nil
}

// Give records that slots of an entry have moved to a shard, in an edit of Next.
func (p *Placed) Give(slots Set, to Number) {
	for i := range p.Parts {
		if p.Parts[i].Shard == to {
			slots = slots.Union(p.Parts[i].Slots)
		}
	}
	for i := range p.Parts {
		p.Parts[i].Slots = p.Parts[i].Slots.Without(slots)
	}
	p.Parts = slices.DeleteFunc(append(p.Parts, Part{to, slots}), func(one Part) bool { return one.Slots.Empty() })
	slices.SortFunc(p.Parts, func(a, b Part) int { return cmp.Compare(a.Shard, b.Shard) })
}

// atRest reports whether the map needs no such entry.
func (p Placed) atRest() bool {
	return p.Wanted == First && slices.Equal(p.Parts, onFirst) && p.Move == nil && len(p.Settling) == 0
}

func (m *Map) checkPlaced() error {
	for i := range m.Placed {
		p := &m.Placed[i]
		if at, _ := m.findPlaced(p.Name); at != i || !m.divides(p.Parts) || p.Wanted != All && m.Shard(p.Wanted) == nil {
			return fmt.Errorf("%w: %s is misplaced", ErrCorrupt, p.Name)
		}
		unknown := func(n Number) bool { return m.Shard(n) == nil }
		if slices.ContainsFunc(p.Settling, unknown) || p.Move != nil && (unknown(p.Move.From) || unknown(p.Move.To)) {
			return fmt.Errorf("%w: a move of %s names no shard", ErrCorrupt, p.Name)
		}
	}
	if len(m.KeySlots) > 0 && !m.divides(m.KeySlots) {
		return fmt.Errorf("%w: not each slot of keys has one shard", ErrCorrupt)
	}
	return nil
}

// divides reports whether parts give each slot to one shard that has not ended.
func (m *Map) divides(parts []Part) bool {
	var given Set
	for i := range parts {
		s := m.Shard(parts[i].Shard)
		if s == nil || s.State == Ended || !given.Intersect(parts[i].Slots).Empty() {
			return false
		}
		given = given.Union(parts[i].Slots)
	}
	return given == Everything
}
