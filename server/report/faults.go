package report

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/cluster/members"
	"github.com/varve-db/varve/keys/quorum"
	"github.com/varve-db/varve/shard/control"
)

// Verdicts with exit codes of their own.
var (
	ErrDegraded   = errors.New("the cluster is degraded")
	ErrNotServing = errors.New("requests do not work on this node")
)

const stateUp = "up"

// clusterStatus is the data of /api/v1/status/cluster.
type clusterStatus struct {
	Alone    bool
	Spare    bool
	NotReady string
	members.Status
	Sharding     *control.Status
	Transactions []struct{}
	Copies       []quorum.Keyspace
}

// fault is a reason why another failure may stop the cluster.
type fault struct{ kind, text string }

// Cluster returns nil if the data of /api/v1/status/cluster shows that any one node may be stopped.
func Cluster(data []byte) error {
	var s clusterStatus
	if err := json.Unmarshal(data, &s); err != nil {
		return fmt.Errorf("read what the node says of its cluster: %w", err)
	}
	if s.Alone {
		return nil
	}
	if why := s.obstacle(); why != "" {
		return fmt.Errorf("%w: %s", ErrNotServing, why)
	}
	var texts []string
	for _, f := range s.nodeFaults() {
		texts = append(texts, f.text)
	}
	for _, p := range s.problems() {
		if !p.Advisory() {
			texts = append(texts, fmt.Sprintf("%s has a problem (%s)", p.Node, p.Kind))
		}
	}
	for _, f := range shardFaults(s.Sharding) {
		texts = append(texts, f.text)
	}
	if len(texts) > 0 {
		return fmt.Errorf("%w: %s", ErrDegraded, strings.Join(union(texts), ", "))
	}
	return nil
}

// obstacle returns why requests do not work on the node, or nothing.
func (s *clusterStatus) obstacle() string {
	switch {
	case s.NotReady != "":
		return s.NotReady
	case !s.Complete:
		return "it waits for other nodes"
	}
	for _, g := range s.Groups { // NotReady stays empty for as long as an election may take.
		if g.Leader == "" || g.Error != "" {
			return "it follows no leader of " + g.Name
		}
	}
	return ""
}

// problems returns those of all shards.
func (s *clusterStatus) problems() []members.Problem {
	return slices.Concat(s.Problems, s.Sharding.ProblemsElsewhere())
}

func (s *clusterStatus) nodeFaults() (faults []fault) {
	var now time.Time // by the node's clock
	for _, n := range s.Nodes {
		if n.Self && n.Heard != nil {
			now = *n.Heard
		}
	}
	rows := s.Rows()
	for i := range rows {
		n := &rows[i]
		f := dataFault(n)
		switch {
		case n.Copy != nil:
			f = fault{"node-behind", n.Copy.String()}
		case n.State != stateUp:
			f = fault{"node-down", "is " + n.State}
		case n.Heard != nil && now.Sub(*n.Heard) > members.SilentAfter: // A script asks just after it has stopped the node.
			f = fault{"node-down", "is silent"}
		case n.Unreachable:
			f = fault{members.ProblemUnreachable, "has no connection with a leader"}
		}
		if f.kind != "" {
			faults = append(faults, fault{f.kind, memberName(s.Nodes, n) + " " + f.text})
		}
	}
	return faults
}

// memberName tells a member that does not run from a running one of its name, which nobody should stop in its place.
func memberName(all []members.NodeStatus, n *members.NodeStatus) string {
	runs := func(x members.NodeStatus) bool { return x.Name == n.Name && x.RaftID != n.RaftID && x.State == "up" }
	if n.State != "up" && slices.ContainsFunc(all, runs) {
		return fmt.Sprintf("another member named %s (not the one that runs)", n.Name)
	}
	return n.Name
}

func dataFault(n *members.NodeStatus) fault {
	switch {
	case n.Lacks() != "none":
		return fault{"node-behind", "is not known to have all data"}
	case n.Full:
		return fault{"disk-fills", "has a full disk"}
	case n.Differs > 0:
		return fault{"node-differs", "has other samples"}
	}
	return fault{}
}

// shardFaults returns why another failure may stop a shard. Sharding may be nil.
func shardFaults(s *control.Status) (faults []fault) {
	if s == nil {
		return nil
	}
	for _, cut := range s.Cuts {
		faults = append(faults, fault{"cut", cut.String()})
	}
	for _, r := range s.Replacements {
		if r.By != "" {
			faults = append(faults, fault{"replacement", r.Node + " is being replaced"})
		}
	}
	for _, shard := range s.Shards {
		switch {
		case shard.State != "active" && shard.State != "draining":
			continue
		case shard.Cut != "":
			faults = append(faults, fault{"cut", fmt.Sprintf("shard %d: %s", shard.Number, shard.Cut)})
			continue
		case shard.Detour != nil:
			faults = append(faults, fault{"detour", fmt.Sprintf("shard %d is on a detour", shard.Number)})
		case shard.Number == s.Shard: // The table of nodes says more of it.
			continue
		case !shard.Majority:
			faults = append(faults, fault{"shard-down", fmt.Sprintf("shard %d has no majority", shard.Number)})
		case shard.Full:
			faults = append(faults, fault{"disk-fills", fmt.Sprintf("shard %d has full disks", shard.Number)})
		}
		for _, n := range shard.Nodes {
			if !n.Up {
				faults = append(faults, fault{"node-down", n.Name + " does not respond"})
			}
		}
	}
	return faults
}
