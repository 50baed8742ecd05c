package join

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/log"
)

// silentAfter is how long a member has to be silent until another node may take its name.
// The leader hears each member several times a second.
const silentAfter = 3 * time.Second

var (
	errTaken = errors.New("a node of this name is alive in the cluster: give each node its own cluster.name")
	errLast  = errors.New("it is the only member that votes")
	errOld   = errors.New("the cluster writes formats that the node's version cannot read: upgrade it")
)

// admitTo has a node admitted to the group that is asked for, or to all.
func (n *Node) admitTo(ctx context.Context, a admission) error {
	return n.lead(ctx, a.Group, pathAdmit, func(group uint16) any { a.Group = group; return a },
		func(g *log.Group) error {
			if err := n.recent(g, a); err != nil {
				return err
			}
			if err := n.expected(new(g.Status()), a); err != nil {
				return err
			}
			if whose := n.namesake(g.Status().Members, a.Member); whose != "" {
				return fmt.Errorf("%w: %q is the name of %s", ErrOthersName, a.Member.Name, whose)
			}
			return admit(ctx, g, a.Member, n.o.Now())
		})
}

// recent refuses a new member whose level is below the cluster's.
func (n *Node) recent(g *log.Group, a admission) error {
	if _, err := n.open(); err != nil {
		return err
	}
	known := slices.ContainsFunc(g.Status().Members, func(m log.MemberStatus) bool { return m.ID == a.Member.ID })
	if !known && a.Level < n.o.Level {
		return fmt.Errorf("%w (%q has level %d, the cluster %d)", errOld, a.Member.Name, a.Level, n.o.Level)
	}
	return nil
}

// admit makes a node a learner, or gives a member its present name and address. Learners
// that had the name before go. A voter stays until the new one takes its place, see plan.
func admit(ctx context.Context, g *log.Group, who log.Member, now time.Time) error {
	s := g.Status()
	who.Role = log.Learner
	changes := []log.Member{who}
	for _, m := range s.Members {
		switch {
		case m.ID == who.ID:
			if m.Name == who.Name && m.Address == who.Address {
				return nil
			}
			changes[0].Role = m.Role
		case m.Name != who.Name:
		case m.ID == s.ID || now.Sub(m.Heard) < silentAfter:
			return fmt.Errorf("%w: %q at %s", errTaken, m.Name, m.Address)
		case m.Role == log.Learner:
			changes = append(changes, log.Member{ID: m.ID, Role: log.Gone})
		}
	}
	if len(s.Members) >= 2*nodesMax {
		return fmt.Errorf("the cluster has %d members, and accepts no more", len(s.Members))
	}
	return g.Change(ctx, changes...)
}

// Remove makes a node that does not come back no member any more. If an even number of
// voters is left, one of them becomes a learner, unless keepVoters is set.
func (n *Node) Remove(ctx context.Context, name string, keepVoters bool) error {
	if err := n.remove(ctx, removal{Cluster: n.Cluster(), Name: name, KeepVoters: keepVoters}); err != nil {
		return fmt.Errorf("remove node %q: %w", name, err)
	}
	return nil
}

func (n *Node) remove(ctx context.Context, q removal) error {
	return n.lead(ctx, q.Group, pathRemove, func(group uint16) any { q.Group = group; return q }, func(g *log.Group) error {
		changes, err := planWithout(g.Status(), q, n.o.Now())
		if err != nil || len(changes) == 0 {
			return err
		}
		return g.Change(ctx, changes...)
	})
}
