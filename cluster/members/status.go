package members

import (
	"fmt"
	"time"

	"github.com/varve-db/varve/cluster/aside"
	"github.com/varve-db/varve/cluster/placement"
)

// Status is how the cluster stands, as this node sees it.
type Status struct {
	Cluster string `json:"cluster"` // its id; empty: this node has none yet
	Node    string `json:"node"`    // this node's name
	// Complete is false while a new cluster waits for its nodes and takes no writes.
	Complete bool `json:"complete"`
	// Waiting says for what or whom this node waits on its way in; empty: for nothing.
	Waiting string        `json:"waiting"`
	Copy    *CopyStatus   `json:"copy,omitempty"` // nil: this node copies nothing
	Groups  []GroupStatus `json:"groups"`
	Nodes   []NodeStatus  `json:"nodes"` // by name
	// Voters is the number of nodes that vote, and WriteDisks of those that have a write when it
	// is acknowledged. Both are 0 on a node that is on its way in.
	Voters     int `json:"voters"`
	WriteDisks int `json:"writeDisks"`
	// Problems are those of all nodes.
	Problems []Problem `json:"problems"`
	// SetAside has the stores that any node has set aside.
	SetAside []SetAside `json:"setAside,omitempty"`
}

// GroupStatus is how a log stands.
type GroupStatus struct {
	Name      string `json:"name"`
	Leader    string `json:"leader"` // a node's name; empty: there is none
	Term      uint64 `json:"term"`
	Applied   uint64 `json:"applied"` // here
	Committed uint64 `json:"committed"`
	Error     string `json:"error"` // why the log has ended on this node
}

// NodeStatus is how a member stands. A node that comes back with another store is two
// members until the new one has what the old one had.
type NodeStatus struct {
	Name    string     `json:"name"`
	RaftID  string     `json:"raftId"` // of this life of its store
	Address string     `json:"address"`
	HTTP    string     `json:"http"`
	Zone    string     `json:"zone,omitempty"` // empty: it has none, or was not heard
	Version string     `json:"version"`
	Self    bool       `json:"self"`
	State   string     `json:"state"` // up, suspect, down, unknown
	Heard   *time.Time `json:"heard"` // null: not since this node was started
	Role    string     `json:"role"`  // voter, learner, spare
	Leads   []string   `json:"leads"` // names of groups
	// Applied is how far its copy is, by group, and Lag how many entries it lacks.
	Applied map[string]uint64 `json:"applied"`
	Lag     map[string]uint64 `json:"lag"`
	// Behind says that the others no longer have what it lacks, so that it copies all anew.
	Behind  bool `json:"behind"`
	Copying bool `json:"copying"`
	// Copy is how far its copy is; nil: it copies nothing, or has not answered.
	Copy *CopyStatus `json:"copy,omitempty"`
	// VotesOnly names a group if the member votes there, and not in the other one.
	VotesOnly string `json:"votesOnly,omitempty"`
	// Unreachable says that its heartbeats arrive, but that it has no connection with a leader. It confirms no writes.
	Unreachable bool `json:"unreachable,omitempty"`
	// Full says that its disk space reserve is reached: it follows the others and does not lead
	// while they have space.
	Full bool `json:"full"`
	// Differs is the number of partitions of which it has other samples than most nodes, or
	// than the only other one, when this node last compared.
	Differs int `json:"differs"`
}

// SetAside is a store that a node has set aside. That is no problem of the cluster.
type SetAside struct {
	Node string `json:"node"`
	aside.Store
}

// Problem is something that is wrong with a node. Every node's status shows it.
type Problem struct {
	Node string `json:"node"`
	Kind string `json:"kind"`
	Text string `json:"text"`
}

// Advisory reports whether the cluster can lose a node as safely with this problem as without.
func (p Problem) Advisory() bool {
	return p.Kind == ProblemUDP || p.Kind == ProblemSettings || p.Kind == ProblemReplicaLabel ||
		p.Kind == ProblemForward || p.Kind == ProblemSlowDisk || p.Kind == "voters"
}

// StandingBy is the Status.Waiting of a spare to which a member has responded.
const StandingBy = "varve cluster grow, or a node to replace: this node is a spare"

// Kinds of problems.
const (
	ProblemUnready  = "unready"
	ProblemDamage   = "damage"
	ProblemClock    = "clock"
	ProblemUDP      = "udp"
	ProblemSettings = "settings"
	ProblemForward  = "forward"
	// ProblemUnreachable belongs to the node that cannot connect. Its text names the other node.
	ProblemUnreachable = "unreachable"
	// ProblemSlowDisk is about a disk that syncs much more slowly than those of a majority.
	ProblemSlowDisk = "slow-disk"
	// ProblemReplicaLabel is about senders: both replicas of an HA pair are stored.
	ProblemReplicaLabel = "replica-label"
)

// SilentAfter is far more than a leader goes without a word of a member that is alive.
const SilentAfter = 3 * time.Second

// Roles of members.
const (
	RoleVoter   = "voter"
	RoleLearner = "learner"
)

// MajorityZone returns the zone that has a majority of several voters, or nothing.
func (s *Status) MajorityZone() string {
	var voters []placement.Node
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Role == RoleVoter {
			voters = append(voters, placement.Node{Zone: n.Zone})
		}
	}
	return placement.MajorityZone(voters)
}

// Lacks says how far behind a node is.
func (n *NodeStatus) Lacks() string {
	switch {
	case n.Copy != nil:
		return n.Copy.figures()
	case n.Copying:
		return "copies all"
	case n.Behind:
		return "a new copy"
	case len(n.Lag) == 0:
		return "?"
	}
	most := uint64(0)
	for _, lag := range n.Lag {
		most = max(most, lag)
	}
	if most == 0 {
		return "none"
	}
	if most == 1 {
		return "1 entry"
	}
	return fmt.Sprintf("%d entries", most)
}
