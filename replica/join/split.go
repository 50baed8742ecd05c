package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/varve-db/varve/internal/sleep"
)

// Kinds of problems that Options.Problem gets.
const (
	problemSplit    = "split"
	problemRival    = "rival"
	problemDiverged = "diverged"
)

// rivalPause lies between two looks for the old cluster of a node that was reset.
const rivalPause = 10 * time.Second

// ErrSplit means that the node was reset, and its old cluster still takes writes.
var ErrSplit = errors.New("this node was reset, but its old cluster still has a leader")

// errDiverged means that the store must stay, because it has writes that no other has.
var errDiverged = errors.New("this node keeps its store, which has acknowledged writes that the cluster lacks")

const (
	adviceSplit = "Two clusters would accept different writes. Export those of the side that you give up first. " +
		"To rejoin the old one, move this folder away and start the node empty. To go on with this data, stop the old nodes"
	adviceDiverged = "has acknowledged writes that the cluster lacks, probably because another node was restored from a disk snapshot. " +
		`It keeps its store and takes no part. Do not empty its folder: see docs/operating/CLUSTER-FAILURES.md#a-node-has-writes-that-the-cluster-lacks`
)

// rivalry is what an inquiry finds of other logs of this node's shard.
type rivalry struct {
	// leader is the name of their leader, and witness describes a node that reaches it.
	leader, witness string
	// answered says that any of their members runs.
	answered bool
	// untold says which node does not tell.
	untold error
}

func (n *Node) rivals(ctx context.Context) (r rivalry) {
	own, all := n.hello(), n.inquire(ctx, n.Shard())
	for i := range all {
		for _, s := range all[i].seen {
			if s.Cluster == own.Cluster || s.Cluster == "" && (s.Name == own.Name || own.Members[s.Name] != "") {
				continue
			}
			r.answered = r.answered || s.Responds || s.Leads
			if s.Leads && (r.leader == "" || all[i].witness.Name != s.Name) {
				r.leader = s.Name
				r.witness = all[i].witness.described()
			}
		}
	}
	r.untold = untold(all, "the old nodes")
	return r
}

// refuseSplit returns ErrSplit if any node reaches a leader of the old cluster, and keeps doing so.
func (n *Node) refuseSplit(ctx context.Context) error {
	defer n.progressed(Progress{})
	r := n.rivals(ctx)
	for ; r.untold != nil && !r.answered && sleep.For(ctx, askPause); r = n.rivals(ctx) {
		n.progressed(Progress{Waiting: r.untold.Error()})
	}
	if !r.answered {
		return context.Cause(ctx)
	}
	n.progressed(Progress{Waiting: "the nodes of its old cluster, to see whether they elect a leader"})
	led := n.holds(ctx, func() bool {
		r = n.rivals(ctx)
		return r.leader != ""
	})
	if led {
		return fmt.Errorf("%w, %s, which %s reaches. %s", ErrSplit, r.leader, r.witness, adviceSplit)
	}
	return context.Cause(ctx)
}

// Unrivalled returns nil if logs that were reset or restored may take the place of those that the map lists.
// The caller keeps quiet, the time since which no inquiry has found a rival. The node publishes a rival as its problem.
func (n *Node) Unrivalled(ctx context.Context, quiet *time.Time) error {
	r := n.rivals(ctx)
	err := cmp.Or(context.Cause(ctx), r.untold)
	if r.leader != "" {
		err = fmt.Errorf("%s reaches %s, which still leads the old shard %d. %s", r.witness, r.leader, n.Shard(), adviceSplit)
	}
	text := ""
	if err != nil {
		text = "was reset or restored, and does not replace the old nodes: " + err.Error()
	}
	n.o.Problem(problemRival, text)
	if err != nil {
		*quiet = time.Time{}
		return err
	}
	if quiet.IsZero() {
		*quiet = n.o.Now()
	}
	if Fences(n.Map(), n.Shard()) && n.o.Now().Sub(*quiet) < contactLease {
		return errors.New("the old nodes of the shard may still have their lease")
	}
	return nil
}

// watchSplit tells when the old cluster of a node that was reset comes back. By then both may
// have writes, and only a person can choose.
func (n *Node) watchSplit(ctx context.Context, p Parts) {
	said := false
	for n.known().Reset && sleep.For(ctx, rivalPause) {
		leader := n.rivals(ctx).leader
		if p.Split != nil && (leader != "" || said) { // It may have led until just before this look.
			p.Split()
		}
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
