package members

import (
	"fmt"
	"slices"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
)

// CopyStatus is how far a node's copy of another one's data is, in bytes.
type CopyStatus struct {
	From  string `json:"from"`
	Done  int64  `json:"done"`
	Total int64  `json:"total"`
	// Unverified is what the node has yet to verify, once it has received all.
	Unverified int64 `json:"unverified,omitempty"`
	// SecondsLeft estimates the rest of the transfer, and then of the verification; 0: unknown.
	SecondsLeft int64 `json:"secondsLeft,omitempty"`
}

// String returns the words that follow the node's name.
func (c *CopyStatus) String() string {
	if c.Unverified > 0 {
		return fmt.Sprintf("verifies its copy of %s: %s", c.From, c.figures())
	}
	return fmt.Sprintf("copies the data of %s: %s", c.From, c.figures())
}

func (c *CopyStatus) figures() string {
	text := terminal.Bytes(uint64(max(c.Done-c.Unverified, 0))) + " of " + terminal.Bytes(uint64(c.Total))
	if c.SecondsLeft > 0 {
		text += ", about " + readable.Age(float64(c.SecondsLeft)) + " left"
	}
	return text
}

// Activity is State, or the step of the node's copy.
func (n *NodeStatus) Activity() string {
	switch {
	case n.Copy == nil:
		return n.State
	case n.Copy.Unverified > 0:
		return "verifying"
	}
	return "copying"
}

// Rows returns the nodes as people count them. It leaves out the former lives of a node that copies or catches up.
func (s *Status) Rows() []NodeStatus {
	up := cluster.Up.String()
	enters := func(n *NodeStatus) bool {
		return n.Role == RoleLearner && (n.Copying || n.State == up && n.Lacks() != "none")
	}
	return slices.DeleteFunc(slices.Clone(s.Nodes), func(n NodeStatus) bool {
		succeeds := func(other NodeStatus) bool { return other.Name == n.Name && enters(&other) }
		return n.State != up && !enters(&n) && slices.ContainsFunc(s.Nodes, succeeds)
	})
}
