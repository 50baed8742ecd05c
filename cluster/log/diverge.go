package log

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// Raft trusts that a leader has all committed entries. That fails when a member comes back from
// a snapshot of its disk and helps to elect a leader that lacks some. Raft would then confirm
// the leader's entries up to its own commit index without looking at them. So a host that sees
// the difference drops all messages from then on, in all groups, and its store stays as it is.
//
// Such a member has also forgotten its votes, so a term can have two leaders. Then two entries
// with the same index and term can differ, and so can the entries before them. Therefore:
//
//  1. A follower compares each entry that it gets again, by term and by data.
//  2. A leader's first appends to a member have a checksum of an entry before them, in the
//     message's context: index u64 | CRC-32 u32.
//  3. A leader refuses the confirmation of an entry that it lacks.
//
// These checks stop a member before it applies the leader's entries. chain.go finds the remaining differences.

const (
	checksumBytes = 8 + 4
	// emptyEntriesMax bounds the search for an entry with data. Each election adds an empty entry.
	emptyEntriesMax = 16
)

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
	if m.GetType() == pb.MsgAppResp {
		return g.refuseExcess(m)
	}
	// A leader of an earlier term may lack what was committed since.
	if m.GetType() != pb.MsgApp || m.GetTerm() < g.state.term {
		return false
	}
	at, found := g.findDifference(m)
	if found {
		g.Diverge(fmt.Sprintf("group %d: the leader's log at entry %d of term %d does not fit the log here, which is committed up to %d",
			g.id, at.index, at.term, g.state.commit))
	}
	return found
}

// refuseExcess reports whether m confirms more entries than this leader has. The member then gets
// an append behind that index with the term 0, which contradicts any committed entry.
func (g *Group) refuseExcess(m *pb.Message) bool {
	if m.GetIndex() <= g.log.last || m.GetReject() || g.round.role != raft.StateLeader || m.GetTerm() != g.state.term {
		return false
	}
	g.send([]*pb.Message{{Type: pb.MsgApp.Enum(), From: new(g.host.options.ID), To: m.From, Term: m.Term, Index: m.Index}})
	return true
}

// findDifference returns a place of an append at which Raft cannot make this log equal to the leader's.
func (g *Group) findDifference(m *pb.Message) (at place, found bool) {
	at = place{m.GetIndex(), m.GetLogTerm()}
	if g.contradicts(at) {
		return at, true
	}
	if theirs := m.GetContext(); len(theirs) == checksumBytes && g.holds(at) {
		if own := g.entryAt(binary.BigEndian.Uint64(theirs)); own != nil && !bytes.Equal(checksumOf(own), theirs) {
			return at, true
		}
	}
	var own []*pb.Entry // from at on
	for _, e := range m.GetEntries() {
		at = place{e.GetIndex(), e.GetTerm()}
		if at.index > g.log.last {
			break
		}
		if at.index <= g.state.commit && g.contradicts(at) {
			return at, true
		}
		if len(own) == 0 {
			own, _ = g.log.Entries(at.index, g.log.last+1, messageBytesMax)
		}
		if len(own) == 0 {
			continue
		}
		if own[0].GetTerm() == at.term && !bytes.Equal(own[0].GetData(), e.GetData()) {
			return at, true
		}
		own = own[1:]
	}
	return at, false
}

// addChecksum adds a checksum to an append for a member that had confirmed nothing to this leader
// at the last tick. Only the cycle writes the progress, so the cycle reads it without the lock.
func (g *Group) addChecksum(m *pb.Message) {
	if m.GetType() != pb.MsgApp || g.peers.progress[m.GetTo()].match > 0 || !g.holds(place{m.GetIndex(), m.GetLogTerm()}) {
		return
	}
	g.sendChain(m.GetTo())
	for back := range min(emptyEntriesMax, m.GetIndex()) {
		if e := g.entryAt(m.GetIndex() - back); len(e.GetData()) > 0 {
			m.Context = checksumOf(e)
			return
		}
	}
}

func checksumOf(e *pb.Entry) []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, checksumBytes), e.GetIndex())
	return binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(e.GetData()))
}

// holds reports whether the log has an entry with that index and term.
func (g *Group) holds(at place) bool {
	term, err := g.log.Term(at.index)
	return err == nil && term == at.term
}

// entryAt returns an entry of the log, or nil.
func (g *Group) entryAt(index uint64) *pb.Entry {
	if index > g.log.last {
		return nil
	}
	entries, err := g.log.Entries(index, index+1, 0)
	if err != nil {
		return nil
	}
	return entries[0]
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
