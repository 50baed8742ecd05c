package join

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/varve-db/varve/internal/sleep"
)

// Kinds of problems that Options.Problem gets.
const (
	problemSplit    = "split"
	problemDiverged = "diverged"
)

// rivalPause lies between two looks for the old cluster of a node that was reset.
const rivalPause = 10 * time.Second

// ErrSplit means that the node was reset, and its old cluster still takes writes.
var ErrSplit = errors.New("this node was reset, but its old cluster still has a leader")

// errDiverged means that the store must stay, because it has writes that no other has.
var errDiverged = errors.New("this node keeps its store, which has acknowledged writes that the cluster lacks")

const (
	adviceSplit = "Two clusters would take different writes. To rejoin the old one, start this node with an empty folder. " +
		"To go on with this data, stop the old nodes, or take them out of cluster.join"
	adviceDiverged = "has acknowledged writes that the cluster lacks, probably because another node was restored from a disk snapshot. " +
		`It keeps its store and takes no part. Do not empty its folder: see docs/operating/CLUSTER-FAILURES.md#a-node-has-writes-that-the-cluster-lacks`
)

// rival returns the name of a node that leads another cluster, and whether any member of
// another cluster has answered.
func (n *Node) rival(answers []answer) (leader string, answered bool) {
	for _, a := range answers {
		if a.err != nil || !a.hello.Member || a.hello.Cluster == n.Cluster() || a.hello.Shard != further(n.Shard()) {
			continue
		}
		if a.hello.Leads {
			return a.hello.Name, true
		}
		answered = true
	}
	return "", answered
}

// refuseSplit returns ErrSplit if a named node leads another cluster, and keeps doing so.
func (n *Node) refuseSplit(ctx context.Context) error {
	leader, answered := n.rival(n.askMembers(ctx))
	if !answered {
		return nil
	}
	defer n.progressed(Progress{})
	n.progressed(Progress{Waiting: "the nodes of its old cluster, to see whether they elect a leader"})
	led := n.holds(ctx, func() bool {
		leader, _ = n.rival(n.askMembers(ctx))
		return leader != ""
	})
	if led {
		return fmt.Errorf("%w, %s. %s", ErrSplit, leader, adviceSplit)
	}
	return context.Cause(ctx)
}

// watchSplit tells when the old cluster of a node that was reset comes back. By then both may
// have writes, and only a person can choose.
func (n *Node) watchSplit(ctx context.Context) {
	said := false
	for n.known().Reset && sleep.For(ctx, rivalPause) {
		leader, _ := n.rival(n.askMembers(ctx))
		switch {
		case leader == "":
			n.o.Problem(problemSplit, "")
		case !said:
			n.o.Log.Error("the old cluster of this node has a leader again", "leader", leader, "advice", adviceSplit)
			n.o.Problem(problemSplit, fmt.Sprintf("was reset, and %s is the leader of its old cluster again. %s", leader, adviceSplit))
		}
		said = leader != ""
	}
	n.o.Problem(problemSplit, "")
}

// diverged reports whether this node has committed entries that the leader lacks. It records
// that in the identity: later the leader's log may be too short to show it, and the node would
// replace its store for being behind.
func (w *watcher) diverged() (bool, error) {
	n := w.node
	i := n.known()
	for _, g := range w.parts.Groups {
		if i.Diverged != "" {
			g.Diverge(i.Diverged)
		} else if i.Diverged = g.Diverged(); i.Diverged != "" {
			if err := n.become(i); err != nil {
				return true, err
			}
		}
	}
	if i.Diverged != "" && !w.told {
		w.told = true
		n.o.Log.Error("this node "+adviceDiverged, "difference", i.Diverged)
		n.o.Problem(problemDiverged, adviceDiverged)
	}
	return i.Diverged != "", nil
}
