package log

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// change is a caller of Change. Group.mu guards it.
type change struct {
	members []Member
	place   place
	made    bool // but the old voters still count too
	done    chan error
}

// changes are made one after the other.
type changes struct {
	queue []*change
	now   *change // in the log, and not over
}

// Change gives members their roles, names and addresses; others keep theirs. Several
// change at once. It is for the leader, and waits for an earlier change. Once it has
// returned, those who are gone are not needed for anything. When ctx ends meanwhile,
// ErrUnknown says that the change may still come: it can be asked for again.
func (g *Group) Change(ctx context.Context, members ...Member) error {
	if len(members) == 0 {
		return errors.New("change members: none is named")
	}
	c := &change{members: members, done: make(chan error, 1)}
	g.mu.Lock()
	if g.err != nil {
		defer g.mu.Unlock()
		return fmt.Errorf("change members: %w", g.err)
	}
	g.steering.changes.queue = append(g.steering.changes.queue, c)
	g.mu.Unlock()
	g.host.wake()
	select {
	case err := <-c.done:
		if err != nil {
			return fmt.Errorf("change members: %w", err)
		}
		return nil
	case <-ctx.Done():
		g.mu.Lock()
		defer g.mu.Unlock()
		if i := slices.Index(g.steering.changes.queue, c); i >= 0 {
			g.steering.changes.queue = slices.Delete(g.steering.changes.queue, i, i+1)
			return fmt.Errorf("change members: %w", context.Cause(ctx))
		}
		return fmt.Errorf("change members: %w: %w", ErrUnknown, context.Cause(ctx))
	}
}

// submitChange hands the next change to Raft and returns it, if it is its turn.
func (g *Group) submitChange() *change {
	g.mu.Lock()
	defer g.mu.Unlock()
	q := &g.steering.changes
	if len(q.queue) == 0 || q.now != nil {
		return nil
	}
	if g.lead.id != g.host.options.ID {
		for _, c := range q.queue {
			c.done <- ErrNotLeader
		}
		q.queue = nil
		return nil
	}
	if !g.settled() || len(g.members.Outgoing) > 0 {
		return nil
	}
	c := q.queue[0]
	q.queue = slices.Delete(q.queue, 0, 1)
	if err := g.raw.ProposeConfChange(confChange(c.members)); err != nil {
		c.done <- ErrNotLeader
		return nil
	}
	c.place, q.now = nowhere, c
	return c
}

func confChange(members []Member) *pb.ConfChangeV2 {
	known, err := json.Marshal(members)
	if err != nil {
		panic(err) // strings and numbers
	}
	v2 := &pb.ConfChangeV2{Context: known}
	for _, m := range members {
		kind := pb.ConfChangeAddNode
		switch m.Role {
		case Learner:
			kind = pb.ConfChangeAddLearnerNode
		case Gone:
			kind = pb.ConfChangeRemoveNode
		}
		v2.Changes = append(v2.Changes, &pb.ConfChangeSingle{Type: kind.Enum(), NodeId: new(m.ID)})
	}
	return v2
}

// changed takes a committed entry that may be of members: from now on they count.
func (g *Group) changed(e *pb.Entry) error {
	if e.GetType() == pb.EntryConfChangeV2 {
		cc := new(pb.ConfChangeV2)
		if err := proto.Unmarshal(e.GetData(), cc); err != nil {
			return fmt.Errorf("entry %d: change of members: %w", e.GetIndex(), err)
		}
		next, err := g.members.with(g.raw.ApplyConfChange(cc), cc.GetContext())
		if err != nil {
			return fmt.Errorf("entry %d: change of members: %w", e.GetIndex(), err)
		}
		g.mu.Lock()
		g.members = next
		g.mu.Unlock()
		g.unsaved.members = true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.steering.changes.settle(place{e.GetIndex(), e.GetTerm()}, e.GetType() == pb.EntryConfChangeV2, len(g.members.Outgoing) > 0)
	return nil
}

// settle tells the caller of the present change what became of it, once an entry is
// committed at or behind its place. Raft puts an empty entry where it refuses a change
// for the moment: it is tried again. Where several change, the old voters count beside
// the new ones until another entry, which the leader adds, is committed.
func (q *changes) settle(at place, isChange, joint bool) {
	c := q.now
	if c == nil || !c.made && (c.place.term > at.term || c.place.term == at.term && c.place.index > at.index) {
		return
	}
	if c.made = c.made || c.place == at && isChange; c.made && joint {
		return
	}
	q.now = nil
	switch {
	case c.made:
		c.done <- nil
	case c.place == at:
		q.queue = slices.Insert(q.queue, 0, c)
	default:
		c.done <- ErrNotLeader
	}
}

func (q *changes) end(err error) {
	for _, c := range q.queue {
		c.done <- err
	}
	if q.now != nil {
		q.now.done <- fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	*q = changes{}
}

// with returns the members after a change, whose context names some of them.
func (m *members) with(conf *pb.ConfState, context []byte) (*members, error) {
	next := &members{
		Version: rowVersion, Voters: conf.GetVoters(), Learners: conf.GetLearners(),
		Outgoing: conf.GetVotersOutgoing(), LearnersNext: conf.GetLearnersNext(), AutoLeave: conf.GetAutoLeave(),
	}
	var named []Member
	if len(context) > 0 {
		if err := json.Unmarshal(context, &named); err != nil {
			return nil, err
		}
	}
	for _, id := range next.all() {
		known := Member{ID: id}
		for _, x := range slices.Concat(m.Known, named) {
			if x.ID == id {
				known = x
			}
		}
		if known.Role = Learner; slices.Contains(next.Voters, id) || slices.Contains(next.Outgoing, id) {
			known.Role = Voter
		}
		next.Known = append(next.Known, known)
	}
	return next, nil
}

// all returns the ids of all members in order.
func (m *members) all() []uint64 {
	ids := slices.Concat(m.Voters, m.Learners, m.Outgoing, m.LearnersNext)
	slices.Sort(ids)
	return slices.Compact(ids)
}
