package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/internal/feature"
)

// A running cluster takes one release at a time (ADR 0171). A member is too old below feature.OldestRelease.
//
//  1. A starting node exits if such a member runs. It looks before it touches its folder.
//  2. A running node treats such a member as stopped: it exchanges no log entries with it, and sends it no requests.

// ErrTooOld means that a running member has a release which does not work beside this version.
var ErrTooOld = errors.New("a running cluster takes one release at a time")

const (
	problemTooOld = "too-old"
	upgradeGuide  = "See docs/operating/CLUSTER-CHANGES.md#restart-or-upgrade"
)

// checkReleases takes step 1.
func (m *Member) checkReleases(ctx context.Context) error {
	old, found := cluster.FindTooOld(ctx, m.port, m.options.Nodes(), feature.Oldest.Level())
	if !found {
		return nil
	}
	release, next := feature.ReleaseOf(old.Level)
	return fmt.Errorf("%w: %s at %s runs release %s. Upgrade all nodes to %s first, or stop all nodes and upgrade them at once. "+
		"This node has not changed its data. %s", ErrTooOld, old.Name, old.Address, release, next, upgradeGuide)
}

func (m *Member) tooOld() []cluster.Node {
	if members := m.gossip.Load(); members != nil {
		return members.TooOld()
	}
	return nil
}

// refusesID reports whether the member with a Raft id is too old. The logs ask for each frame.
func (m *Member) refusesID(id uint64) bool {
	return slices.ContainsFunc(m.tooOld(), func(n cluster.Node) bool { return n.RaftID == id })
}

// checkAddress implements wire.Options.MayDial.
func (m *Member) checkAddress(address string) error {
	for _, n := range m.tooOld() {
		if n.Address == address {
			release, _ := feature.ReleaseOf(n.Level)
			return fmt.Errorf("%s runs release %s, and %w", n.Name, release, ErrTooOld)
		}
	}
	return nil
}

// reportTooOld publishes the refused members as a problem of this node, and logs each change.
func (m *Member) reportTooOld() {
	text := ""
	if old := m.tooOld(); len(old) > 0 {
		const namesMax = 5
		var names []string
		for _, n := range old[:min(len(old), namesMax)] {
			release, _ := feature.ReleaseOf(n.Level)
			names = append(names, fmt.Sprintf("%s (release %s)", n.Name, release))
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
