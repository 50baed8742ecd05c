package placement

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
)

// ErrCorrupt means that bytes are no map, or that a map breaks an invariant.
var ErrCorrupt = errors.New("not a valid map of shards")

// Number names a shard. Shards are numbered from First, without gaps.
type Number uint16

// First is the shard that a cluster begins with. Its log decides the map.
const First Number = 1

// State is the stage of a shard's life.
type State string

// The states of a shard.
const (
	Forming  State = "forming"  // Its nodes found its logs. It has no slots.
	Active   State = "active"   // It may own slots.
	Draining State = "draining" // It owns no slots, and gives its history away.
	Ended    State = "ended"    // It has nothing, and its nodes are spares again.
)

// Unbounded is the Before of a holder that has not reported its newest sample yet.
const Unbounded int64 = math.MaxInt64

// Node is a member of a shard.
type Node struct {
	Name    string `json:"name"`
	Address string `json:"address"` // of its cluster port, when the map last changed
	Zone    string `json:"zone,omitempty"`
}

// Shard is a group of nodes with logs of their own.
type Shard struct {
	Number Number `json:"number"`
	// ID is that of its logs. The map records it before the shard gets slots.
	ID string `json:"id,omitempty"`
	// Retired are the ids of the shards that had this number before, and have ended.
	Retired []string `json:"retired,omitempty"`
	State   State    `json:"state"`
	Nodes   []Node   `json:"nodes"`
	// Slots are those that it owns.
	Slots Set `json:"slots"`
	// Erasing are slots of which a member may have samples that the map does not give the shard.
	Erasing Set `json:"erasing,omitzero"`
	// Detour is set while others take its slots because it took no samples.
	Detour *Detour `json:"detour,omitempty"`
	// History is set while a new shard awaits its slots.
	History History `json:"history,omitempty"`
	// Lost says that it was ended without its history.
	Lost bool `json:"lost,omitempty"`
	// Resting says that it has ended and that its nodes have not left. Only a command forms it again.
	Resting bool `json:"resting,omitempty"`
	// Restore names the backup from which it is being restored. It serves no samples meanwhile.
	Restore string `json:"restore,omitempty"`
	// Settled is the ID under which its rows of keys were last compared with the map.
	Settled string `json:"settled,omitempty"`
	// Vacated says that it is draining, has no keys, and has handed over what they left behind.
	Vacated bool `json:"vacated,omitempty"`
	// Dedicated says that the first shard gets no share of the slots. It stays active.
	Dedicated bool `json:"dedicated,omitempty"`
	// Returning says that its drain was cancelled, and that it awaits a share.
	Returning bool `json:"returning,omitempty"`
	// Succession has the replacements of its nodes. Read it through Replacement and Map.Replaced.
	Succession *Succession `json:"succession,omitempty"`
}

// Detour records what a shard that took no samples has lent to the others.
type Detour struct {
	Since int64 `json:"since"` // Unix milliseconds
	Slots Set   `json:"slots"`
	// Held is what the others held of these slots before they got them.
	Held []Hold `json:"held,omitempty"`
}

// Hold says that a former owner has samples of slots, with times below Before. The holds of one
// shard share no slot.
type Hold struct {
	Shard  Number `json:"shard"`
	Slots  Set    `json:"slots"`
	Before int64  `json:"before"`
	// MoveFrom is the time from which on the samples are to move to their owners. Older ones stay.
	// math.MinInt64 moves all, and Unbounded none.
	MoveFrom int64 `json:"moveFrom"`
}

// Map assigns the slots to shards.
type Map struct {
	// Revision rises with every change. At 0 no log has the map: the cluster has never grown.
	Revision uint64 `json:"revision"`
	// Version rises when owners, holders or layouts change.
	Version uint64  `json:"version"`
	Shards  []Shard `json:"shards"` // by number, ended ones too
	Holds   []Hold  `json:"holds,omitempty"`
	// Layouts say how the series of each tenant get their slots.
	Layouts Layouts `json:"layouts,omitzero"`
	// Paused stops the moves of history and of keys.
	Paused bool `json:"paused,omitempty"`
	// Command names the operator's last command, so that a call that comes late or twice changes nothing.
	Command uint64 `json:"command,omitempty"`
	// Backup names the backup from which the first shard was restored.
	Backup string `json:"backup,omitempty"`

	// Placed lists the keyspaces and databases that do not rest on the first shard, by kind and name.
	Placed []Placed `json:"placed,omitempty"`
	// KeySlots says where the slots of all that is split are to lie. Without it that is the first shard.
	KeySlots []Part `json:"keySlots,omitempty"`
	// Attempts counts the attempts to move keys.
	Attempts uint64 `json:"attempts,omitempty"`
	// Drops are the keyspaces that were deleted, the latest one last.
	Drops []Drop `json:"drops,omitempty"`

	indexed sync.Once
	owners  *[Slots]Number
	single  bool
}

// Initial returns the map of a cluster that has never grown.
func Initial() *Map {
	return &Map{Shards: []Shard{{Number: First, State: Active, Slots: Range(0, Slots)}}}
}

// Decode reads what Encode wrote.
func Decode(text []byte) (*Map, error) {
	m := new(Map)
	if err := json.Unmarshal(text, m); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if err := m.Check(); err != nil {
		return nil, err
	}
	return m, nil
}

// Encode returns the map in JSON.
func (m *Map) Encode() []byte {
	text, err := json.Marshal(m)
	if err != nil {
		panic(err) // No field can fail.
	}
	return text
}

// Check returns which invariant the map breaks, or nil.
func (m *Map) Check() error {
	var owned Set
	for i := range m.Shards {
		s := &m.Shards[i]
		switch {
		case int(s.Number) != i+1:
			return fmt.Errorf("%w: shard %d stands at place %d", ErrCorrupt, s.Number, i+1)
		case !owned.Intersect(s.Slots).Empty():
			return fmt.Errorf("%w: the slots %s have two owners", ErrCorrupt, owned.Intersect(s.Slots))
		case s.State != Active && !s.Slots.Empty():
			return fmt.Errorf("%w: shard %d is %s and owns slots", ErrCorrupt, s.Number, s.State)
		case s.Dedicated && s.Number != First:
			return fmt.Errorf("%w: shard %d is dedicated, which only shard 1 can be", ErrCorrupt, s.Number)
		}
		owned = owned.Union(s.Slots)
	}
	if owned.Len() != Slots {
		return fmt.Errorf("%w: the slots %s have no owner", ErrCorrupt, Range(0, Slots).Without(owned))
	}
	given := map[Number]Set{}
	for _, h := range m.Holds {
		s := m.Shard(h.Shard)
		if s == nil || s.State == Ended || !h.Slots.Intersect(s.Slots.Union(given[h.Shard])).Empty() {
			return fmt.Errorf("%w: shard %d cannot hold the slots %s", ErrCorrupt, h.Shard, h.Slots)
		}
		given[h.Shard] = given[h.Shard].Union(h.Slots)
	}
	if err := m.Layouts.check(); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return m.checkPlaced()
}

// Shard returns the shard with a number, or nil.
func (m *Map) Shard(n Number) *Shard {
	if n < First || int(n) > len(m.Shards) {
		return nil
	}
	return &m.Shards[n-1]
}

// ShardOf returns the shard that lists a node and has not ended, or nil. It lists the nodes of a replacement too.
func (m *Map) ShardOf(node string) *Shard {
	for i := range m.Shards {
		s := &m.Shards[i]
		r := s.Replacement()
		listed := slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Name == node })
		if s.State != Ended && listed || r.Enters(node) || r.Leaves(node) {
			return s
		}
	}
	return nil
}

// Serving returns the shards that have logs and have not ended.
func (m *Map) Serving() (numbers []Number) {
	for i := range m.Shards {
		if s := &m.Shards[i]; s.State == Active || s.State == Draining {
			numbers = append(numbers, s.Number)
		}
	}
	return numbers
}

// Owners returns the owner of each slot, for reading only. The map must not change afterwards.
func (m *Map) Owners() *[Slots]Number {
	m.indexed.Do(m.index)
	return m.owners
}

// Single reports whether the first shard has all samples. Its nodes then serve requests as if
// there were no shards. The map must not change afterwards.
func (m *Map) Single() bool {
	m.indexed.Do(m.index)
	return m.single
}

func (m *Map) index() {
	m.owners = new([Slots]Number)
	for i := range m.Shards {
		for slot := range m.Shards[i].Slots.All() {
			m.owners[slot] = m.Shards[i].Number
		}
	}
	m.single = m.Shards[0].Slots.Len() == Slots && len(m.Holds) == 0
}

// Gives returns all samples that a shard may have: its own slots without a bound, and its holds.
func (m *Map) Gives(n Number) (given []Hold) {
	if s := m.Shard(n); s != nil && !s.Slots.Empty() {
		given = append(given, Hold{Shard: n, Slots: s.Slots, Before: Unbounded, MoveFrom: Unbounded})
	}
	for _, h := range m.Holds {
		if h.Shard == n {
			given = append(given, h)
		}
	}
	return given
}
