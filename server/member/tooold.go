package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/varve-db/varve/cluster"
)

// A rolling upgrade must not skip releases (ADR 0171). This file keeps a node from working with members of the cluster
// whose release is older than cluster.OldestRelease, and tells the operator what to upgrade.
//
//  1. A starting node exits if such a member runs. It checks that before it changes its data directory.
//  2. A running node treats such a member as stopped: it exchanges no Raft messages with it, and sends it no requests.

// ErrTooOld means that a running member has a release which does not work beside this version.
var ErrTooOld = errors.New("a running cluster takes one release at a time")

const (
	problemTooOld = "too-old"
	upgradeGuide  = "See docs/reference/OLD-RELEASES.md#a-cluster-with-old-nodes"
)

// checkReleases fails with ErrTooOld if a member that is too old runs. A starting node calls it (case 1 above).
func (m *Member) checkReleases(ctx context.Context) error {
	old, found := cluster.FindTooOld(ctx, m.port, m.options.Nodes())
	if !found {
		return nil
	}
	return fmt.Errorf("%w: %s at %s runs version %s. Upgrade all nodes release by release to %s first, "+
		"or stop all nodes and upgrade them at once. This node has not changed its data. %s",
		ErrTooOld, old.Name, old.Address, old.Version, cluster.OldestRelease, upgradeGuide)
}

// tooOld returns the running members that are too old. It returns none before the gossip has started.
func (m *Member) tooOld() []cluster.Node {
	if members := m.gossip.Load(); members != nil {
		return members.TooOld()
	}
	return nil
}

// refusesID reports whether the member with this Raft ID is too old. It is called for each Raft message, in and out.
func (m *Member) refusesID(id uint64) bool {
	return slices.ContainsFunc(m.tooOld(), func(n cluster.Node) bool { return n.RaftID == id })
}

// checkAddress fails if the member at an address is too old. The node calls it before it connects to another node
// (wire.Options.MayDial).
func (m *Member) checkAddress(address string) error {
	for _, n := range m.tooOld() {
		if n.Address == address {
			return fmt.Errorf("%s runs version %s, and %w", n.Name, n.Version, ErrTooOld)
		}
	}
	return nil
}

// reportTooOld names the members that are too old in this node's list of problems, which the operator sees in the
// status. It withdraws the entry when there are none, and logs each new text.
func (m *Member) reportTooOld() {
	text := ""
	if old := m.tooOld(); len(old) > 0 {
		const namesMax = 5
		var names []string
		for _, n := range old[:min(len(old), namesMax)] {
			names = append(names, fmt.Sprintf("%s (version %s)", n.Name, n.Version))
		}
		text = fmt.Sprintf("It refuses %s, because %v. Restart each refused node with the release of the others. %s",
			strings.Join(names, ", "), ErrTooOld, upgradeGuide)
	}
	before := m.board.get().Problems[problemTooOld]
	m.SetProblem(problemTooOld, text)
	if text != "" && m.board.get().Problems[problemTooOld] != before {
		m.options.Log.Error("a member's release is too old", "problem", text)
	}
}
