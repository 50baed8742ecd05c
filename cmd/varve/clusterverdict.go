package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/server"
	"github.com/varve-db/varve/server/member"
)

// Verdicts with exit codes of their own.
var (
	errDegraded   = errors.New("the cluster is degraded")
	errNotServing = errors.New("requests do not work on this node")
)

// silenceMax is how long a node may be unheard. Its state stays "up" for longer, and a script
// asks just after it has stopped the node.
const silenceMax = 3 * time.Second

// judgeCluster returns nil if a node's status shows that any one node may be stopped.
func judgeCluster(data []byte) error {
	var s struct {
		Alone    bool
		NotReady string
		member.Status
		Sharding *server.Sharding
	}
	if err := json.Unmarshal(data, &s); err != nil {
		return fmt.Errorf("read what the node says of its cluster: %w", err)
	}
	switch {
	case s.Alone:
		return nil
	case s.NotReady != "":
		return fmt.Errorf("%w: %s", errNotServing, s.NotReady)
	case !s.Complete:
		return fmt.Errorf("%w: it waits for other nodes", errNotServing)
	}
	for _, g := range s.Groups { // earlier versions do not send NotReady
		if g.Leader == "" || g.Error != "" {
			return fmt.Errorf("%w: it follows no leader of %s", errNotServing, g.Name)
		}
	}
	var now time.Time // by the node's clock
	for _, n := range s.Nodes {
		if n.Self && n.Heard != nil {
			now = *n.Heard
		}
	}
	var faults []string
	for i := range s.Nodes {
		if fault := nodeFault(&s.Nodes[i], now); fault != "" {
			faults = append(faults, memberName(s.Nodes, &s.Nodes[i])+" "+fault)
		}
	}
	for _, p := range s.Problems {
		if !p.Advisory() {
			faults = append(faults, fmt.Sprintf("%s has a problem (%s)", p.Node, p.Kind))
		}
	}
	faults = append(faults, shardFaults(s.Sharding)...)
	if len(faults) > 0 {
		return fmt.Errorf("%w: %s", errDegraded, strings.Join(slices.Compact(faults), ", "))
	}
	return nil
}

// memberName tells a member that does not run from a running one of its name, which nobody should stop in its place.
func memberName(all []member.NodeStatus, n *member.NodeStatus) string {
	runs := func(x member.NodeStatus) bool { return x.Name == n.Name && x.RaftID != n.RaftID && x.State == "up" }
	if n.State != "up" && slices.ContainsFunc(all, runs) {
		return fmt.Sprintf("another member named %s (not the one that runs)", n.Name)
	}
	return n.Name
}

func nodeFault(n *member.NodeStatus, now time.Time) string {
	switch {
	case n.State != "up":
		return "is " + n.State
	case n.Heard != nil && now.Sub(*n.Heard) > silenceMax:
		return "is silent"
	case lacks(n) != "none":
		return "is not known to have all data"
	case n.Full:
		return "has a full disk"
	case n.Differs > 0:
		return "has other samples"
	}
	return ""
}
