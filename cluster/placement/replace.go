package placement

import (
	"cmp"
	"fmt"
	"slices"
)

// goneMax bounds the replaced nodes that a shard remembers.
const goneMax = 64

// Succession is what the map knows of the replacements in one shard.
type Succession struct {
	// ID is that of the shard's logs. The rest counts only while the shard has that id, so a reset ends it.
	ID  string       `json:"id"`
	Now *Replacement `json:"now,omitempty"`
	// Gone are the nodes that were replaced, the latest one last.
	Gone []string `json:"gone,omitempty"`
}

// Replacement has one node enter a shard. Once it has the shard's logs, others leave.
type Replacement struct {
	// Node is the one for which it began.
	Node string `json:"node"`
	// By is the node that enters. It is Node itself if the replacement is being taken back.
	By Node `json:"by"`
	// Out are the nodes that leave: Node, and earlier successors that have failed.
	Out   []string `json:"out"`
	Since int64    `json:"since"` // Unix milliseconds
	// Drain says that an operator has asked for it.
	Drain bool `json:"drain,omitempty"`
}

// Leaves reports whether a node is to leave. R may be nil.
func (r *Replacement) Leaves(name string) bool { return r != nil && slices.Contains(r.Out, name) }

// Enters reports whether a node is to enter. R may be nil.
func (r *Replacement) Enters(name string) bool { return r != nil && r.By.Name == name }

// Presence is what a shard's leader knows of one node.
type Presence struct {
	Name string `json:"name"`
	// Member says that a log has it, and Heard that the leader hears it there.
	Member bool `json:"member,omitempty"`
	Heard  bool `json:"heard,omitempty"`
	// Entering says that it is not heard, but runs and is on its way into the shard.
	Entering bool `json:"entering,omitempty"`
	// Bytes and BytesDone are those of its copy, and Waiting says what else it waits for.
	Bytes     int64  `json:"bytes,omitempty"`
	BytesDone int64  `json:"bytesDone,omitempty"`
	Waiting   string `json:"waiting,omitempty"`
}

// Absent reports whether the node gives no sign of life.
func (p Presence) Absent() bool { return !p.Heard && !p.Entering }

// Replaces reports whether the shard has replaced nodes, or is doing so. S may be nil.
func (s *Shard) Replaces() bool {
	return s != nil && s.Succession != nil && s.Succession.ID == s.ID && s.State != Ended && len(s.Nodes) > 0
}

// Replacement returns the one that is under way, or nil. S may be nil.
func (s *Shard) Replacement() *Replacement {
	if !s.Replaces() {
		return nil
	}
	return s.Succession.Now
}

// Size returns how many nodes the shard has once no replacement is under way.
func (s *Shard) Size() int {
	r := s.Replacement()
	if r == nil {
		return len(s.Nodes)
	}
	return 1 + len(slices.DeleteFunc(slices.Clone(s.Nodes), func(n Node) bool { return r.Leaves(n.Name) || r.Enters(n.Name) }))
}

// Replaced returns the shard in which a node was replaced, or nil. A node that is listed again is not replaced.
func (m *Map) Replaced(name string) *Shard {
	for i := range m.Shards {
		if s := &m.Shards[i]; s.Replaces() && slices.Contains(s.Succession.Gone, name) && m.ShardOf(name) == nil {
			return s
		}
	}
	return nil
}

// Successor chooses the spare that takes the place of a shard's node. It prefers that node's zone, then
// the zone that has the fewest of the others, and then a spare that is meant for the shard.
func (s *Shard) Successor(name string, spares []Spare) (by Node, found bool) {
	open := slices.DeleteFunc(slices.Clone(spares), func(spare Spare) bool { return spare.For != 0 && spare.For != s.Number })
	if len(open) == 0 {
		return by, false
	}
	crowd := map[string]int{}
	for _, n := range s.Nodes {
		if n.Name != name && !s.Replacement().Enters(n.Name) {
			crowd[n.Zone]++
		}
	}
	if i := slices.IndexFunc(s.Nodes, func(n Node) bool { return n.Name == name }); i >= 0 {
		crowd[s.Nodes[i].Zone] = -1
	}
	return slices.MinFunc(open, func(a, b Spare) int {
		return cmp.Or(cmp.Compare(crowd[a.Zone], crowd[b.Zone]), cmp.Compare(b.For, a.For), cmp.Compare(a.Name, b.Name))
	}).Node, true
}

// Replace begins a replacement in a shard, in an edit of Next. It sets r.Out.
func (m *Map) Replace(n Number, r Replacement) error {
	s := m.Shard(n)
	switch {
	case s == nil || m.ShardOf(r.Node) != s:
		return fmt.Errorf("shard %d has no node %s", n, r.Node)
	case s.State == Forming || s.Restore != "" || s.ID == "":
		return fmt.Errorf("shard %d is being formed or restored", n)
	case s.Replacement() != nil:
		return fmt.Errorf("shard %d replaces one node at a time, and %s is being replaced", n, s.Replacement().Node)
	case m.ShardOf(r.By.Name) != nil:
		return fmt.Errorf("%s is no spare", r.By.Name)
	}
	if !s.Replaces() {
		s.Succession = &Succession{ID: s.ID}
	}
	r.Out = []string{r.Node}
	s.Succession.Now = &r
	return nil
}

// Redirect gives the replacement under way in a shard another successor, in an edit of Next. That is a
// spare, or the node for which it began. The former successor has to leave: a log may have it already.
func (m *Map) Redirect(n Number, by Node) error {
	r := m.Shard(n).Replacement()
	if r == nil || r.Enters(by.Name) || by.Name != r.Node && m.ShardOf(by.Name) != nil {
		return fmt.Errorf("%s cannot enter shard %d", by.Name, n)
	}
	r.Out = slices.DeleteFunc(append(r.Out, r.By.Name), func(name string) bool { return name == by.Name })
	r.By = by
	return nil
}

// Succeeded ends the replacement under way in a shard, in an edit of Next. No log may have a node that was to leave.
func (m *Map) Succeeded(n Number) {
	s := m.Shard(n)
	r := s.Replacement()
	for i := range m.Shards {
		if other := m.Shards[i].Succession; other != nil {
			other.Gone = slices.DeleteFunc(other.Gone, func(name string) bool { return r.Leaves(name) || r.Enters(name) })
		}
	}
	gone := slices.Concat(s.Succession.Gone, r.Out)
	s.Succession = &Succession{ID: s.ID, Gone: gone[max(len(gone)-goneMax, 0):]}
	s.Nodes = slices.DeleteFunc(s.Nodes, func(n Node) bool { return r.Leaves(n.Name) })
	if !slices.ContainsFunc(s.Nodes, func(n Node) bool { return r.Enters(n.Name) }) {
		s.Nodes = append(s.Nodes, r.By)
		slices.SortFunc(s.Nodes, func(a, b Node) int { return cmp.Compare(a.Name, b.Name) })
	}
}

// Outage says why the silence of some nodes looks like a fault of the network or of a zone, or returns
// nil. Copies would then only add load, and leave shards in too few zones. Up has the nodes that are
// heard, and spares are those that are. One node alone is never an outage.
func Outage(up, down []Node, spares []Spare) error {
	if all := len(up) + len(down); len(down) > 1 && 3*len(down) >= all {
		return fmt.Errorf("%d of %d nodes are down, which is a third or more", len(down), all)
	}
	count := map[string]int{}
	for _, n := range down {
		count[n.Zone]++
		if n.Zone != "" && count[n.Zone] == 2 && !slices.ContainsFunc(up, func(other Node) bool { return other.Zone == n.Zone }) &&
			!slices.ContainsFunc(spares, func(s Spare) bool { return s.Zone == n.Zone }) {
			return fmt.Errorf("all nodes of zone %s are down", n.Zone)
		}
	}
	return nil
}

// needsSpares says that a shard lacks spares.
func needsSpares(n Number, needed, has int) error {
	noun := "spares"
	if needed == 1 {
		noun = "spare"
	}
	return fmt.Errorf("shard %d needs %d %s, and has %d: start more nodes with --cluster.spare", n, needed, noun, has)
}
