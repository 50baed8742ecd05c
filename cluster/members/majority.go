package members

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/cluster"
)

// ProblemDouble is about two voters of one name.
const ProblemDouble = "double"

// ProblemDiverged is about a node that has writes which the cluster lacks.
const ProblemDiverged = "diverged"

// DiskStalled is in the text of ProblemUnready while a write of the node's logs hangs.
// Nodes of other releases look for these words, so they must not change.
const DiskStalled = "this node's disk has stalled"

// TakesNoPart reports whether a node says that it confirms no writes, although it may be up.
func (s *Status) TakesNoPart(name string) bool {
	return slices.ContainsFunc(s.Problems, func(p Problem) bool {
		return p.Node == name && (p.Kind == ProblemDiverged || p.Kind == ProblemUnready && strings.Contains(p.Text, DiskStalled))
	})
}

// Condition is the node's Activity, unless the node is up and takes no writes.
func (s *Status) Condition(n *NodeStatus) string {
	unready := func(p Problem) bool { return p.Node == n.Name && p.Kind == ProblemUnready }
	switch {
	case n.Activity() != cluster.Up.String():
	case n.Unreachable:
		return ProblemUnreachable
	case s.TakesNoPart(n.Name), slices.ContainsFunc(s.Problems, unready):
		return ProblemUnready
	}
	return n.Activity()
}

// votesIn reports whether the member votes in the log of this name.
func (n *NodeStatus) votesIn(log string) bool {
	if n.VotesOnly != "" {
		return n.VotesOnly == log
	}
	return n.Role == RoleVoter
}

// logs returns the names of the logs. Each has its own majority, since each replaces a voter by itself.
func (s *Status) logs() (names []string) {
	for _, g := range s.Groups {
		names = append(names, g.Name)
	}
	if names == nil {
		return []string{""}
	}
	return names
}

// voting returns the names of a log's voters that are up, and how many voters it has.
func (s *Status) voting(log string) (working []string, voters int) {
	var now time.Time // by the node's clock
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Self && n.Heard != nil {
			now = *n.Heard
		}
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if !n.votesIn(log) {
			continue
		}
		voters++
		silent := n.Heard != nil && now.Sub(*n.Heard) > SilentAfter
		follows := !n.Behind && !n.Unreachable
		if n.State == cluster.Up.String() && follows && !silent {
			working = append(working, n.Name)
		}
	}
	return working, voters
}

// Needed reports whether the shard has no majority without the running node of this name.
func (s *Status) Needed(name string) bool {
	return slices.ContainsFunc(s.logs(), func(log string) bool {
		working, voters := s.voting(log)
		working = slices.DeleteFunc(working, func(other string) bool { return other != name && s.TakesNoPart(other) })
		return slices.Contains(working, name) && len(working)-1 <= voters/2
	})
}

// Caution says which nodes have to be left alone because voters have failed, or nothing.
// It speaks of the log that can lose the fewest.
func (s *Status) Caution() string {
	var working []string
	voters := 0
	for _, log := range s.logs() {
		up, all := s.voting(log)
		up = slices.DeleteFunc(up, s.TakesNoPart)
		if len(up) < all && (voters == 0 || len(up)-all/2 < len(working)-voters/2) {
			working = up
			voters = all
		}
	}
	majority := voters/2 + 1
	if voters == 0 || len(working) > majority {
		return ""
	}
	text := fmt.Sprintf("voters up: %d of %d, and a majority needs %d.", len(working), voters, majority)
	if len(working) > 0 {
		text += " Do not stop or empty " + strings.Join(working, " or ") + "."
	}
	if len(working) < majority {
		text += " Start or reconnect the others with their folders: an empty folder brings no majority back."
	}
	return text
}

// Doubles names voters of one log and name. An earlier release let a member's folder start under a dead member's name.
// The nodes are sorted by name.
func Doubles(nodes []NodeStatus) (found []Problem) {
	voters := slices.DeleteFunc(slices.Clone(nodes), func(n NodeStatus) bool { return n.Role != RoleVoter })
	for i := 1; i < len(voters); i++ {
		a, b := &voters[i-1], &voters[i]
		inOtherLogs := a.VotesOnly != "" && !b.votesIn(a.VotesOnly)
		if a.Name != b.Name || inOtherLogs {
			continue
		}
		advice := "Do not stop or empty a running " + a.Name + ". Start a node of another name with an empty " +
			"folder, unless a learner runs. It replaces the silent voter"
		if a.State == cluster.Up.String() && b.State == a.State {
			advice = "While all other nodes are up, restart one of the two with its folder and an unused cluster.name"
		}
		found = append(found, Problem{a.Name, ProblemDouble, fmt.Sprintf("two voters have this name (Raft id %s is %s, %s is %s), "+
			"because another member's folder was started under it. %s", a.RaftID, a.State, b.RaftID, b.State, advice)})
	}
	return found
}
