package log

import (
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Raft trusts that a leader has all committed entries. That fails when a member comes back from
// a snapshot of its disk and helps to elect a leader that lacks some. Raft would then confirm
// the leader's entries up to its own commit index without looking at them. So a host that sees
// the difference drops all messages from then on, in all groups, and its store stays as it is.

// Diverged says how this node's committed entries differ from a leader's. It is empty if no
// difference was seen.
func (g *Group) Diverged() string {
	if reason := g.host.diverged.Load(); reason != nil {
		return *reason
	}
	return ""
}

// Diverge takes the node out of all its groups, for a difference that was seen before a restart.
func (g *Group) Diverge(reason string) { g.host.diverged.CompareAndSwap(nil, &reason) }

// diverges reports whether m has to be dropped, because of it or an earlier message.
func (g *Group) diverges(m *pb.Message) bool {
	if g.host.diverged.Load() != nil {
		return true
	}
	// A leader of an earlier term may lack what was committed since.
	if m.GetType() != pb.MsgApp || m.GetTerm() < g.state.term {
		return false
	}
	at := place{m.GetIndex(), m.GetLogTerm()}
	// Logs that agree in an entry agree in all before it, so the last committed one decides.
	for _, e := range m.GetEntries() {
		if e.GetIndex() > g.state.commit {
			break
		}
		at = place{e.GetIndex(), e.GetTerm()}
	}
	if !g.contradicts(at) {
		return false
	}
	g.Diverge(fmt.Sprintf("group %d: the leader's entry %d of term %d does not fit the entries that are committed here, up to %d",
		g.id, at.index, at.term, g.state.commit))
	return true
}

// contradicts reports whether a log with an entry at theirs cannot have all committed entries.
// Terms never fall along a log, which decides for entries that this log does not hold.
func (g *Group) contradicts(theirs place) bool {
	first, _, _ := g.log.kept()
	index := min(max(theirs.index, first-1), g.state.commit)
	term, err := g.log.Term(index)
	switch {
	case err != nil:
		return false
	case theirs.index < index:
		return theirs.term > term
	case theirs.index > index:
		return theirs.term < term
	}
	return theirs.term != term
}
