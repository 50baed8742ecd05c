package log

import (
	"math"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/varve-db/varve/kv"
)

// What happens as a node's disk fills up:
//
//  1. Its reserve is reached. The node still stores what others have agreed upon, but no faster
//     than it applies and flushes it. It reports that to the leader, and avoids leading. Where
//     no majority has room the leader reports it through Room, and callers propose only what frees
//     space.
//  2. There is no room for tables. The node takes no entries but small ones, until it has
//     freed space. It makes an exception for entries that are not committed without it: they
//     would block the deletions behind them. The leader has stopped adding such entries by then.
//  3. There is no room for deletions. The node takes and proposes no entries but those by
//     which leaders and members change. It votes, so that reads continue.
//  4. The store takes nothing. The node is silent until there is space.

const (
	// smallBytesMax bounds the entries that are taken in a cycle without room for tables, and
	// urgentBytesMax without room for deletions.
	smallBytesMax  = 64 << 10
	urgentBytesMax = 2 << 10
	// keptFullBytesMax bounds the log for absent members on a full disk.
	keptFullBytesMax = 256 << 20
	// yieldedMax is how many elections a node with a handicap lets pass, so that others win them.
	yieldedMax = 1
	// stallMax is how long a node without room for tables leaves an entry to the others.
	stallMax = 500 * time.Millisecond
	// aliveMax is how old a member's last frame may be for its disk to count.
	aliveMax = 2 * time.Second
)

// fullError reports whose disks are full.
type fullError string

const (
	errMajorityFull fullError = "(too few nodes have disk space)"
	errLeaderFull   fullError = "on the leader"
)

func (e fullError) Error() string { return kv.ErrFull.Error() + " " + string(e) }

func (fullError) Unwrap() error { return kv.ErrFull }

// Where returns the words that follow "the reserve is reached".
func (e fullError) Where() string { return string(e) }

// look polls the room of the disk. It is called once a tick.
func (h *Host) look() {
	now := h.options.Store.Disk().Room()
	if was := kv.Room(h.room.Swap(int32(now))); (was == kv.Plenty) != (now == kv.Plenty) {
		if now == kv.Plenty {
			h.options.Logger.Info("there is disk space again: this node may become the leader")
		} else {
			h.options.Logger.Warn("disk space reserve reached: this node will not be the leader while others have space")
		}
	}
}

// lastRoom returns the room at the last tick.
func (h *Host) lastRoom() kv.Room { return kv.Room(h.room.Load()) }

// fullHere reports whether the reserve of this node's disk is reached.
func (h *Host) fullHere() bool { return h.lastRoom() != kv.Plenty }

// Room returns an error that wraps kv.ErrFull where this node leads and what takes space must
// not be proposed, because the disks of too many nodes are full.
func (g *Group) Room() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.lead.id != g.host.options.ID:
		return nil
	case g.peers.full:
		return errMajorityFull
	case g.host.fullHere():
		return errLeaderFull
	}
	return nil
}

// OutOfSpace reports whether this node's disk is so full that it leaves out entries.
func (g *Group) OutOfSpace() bool { return g.host.lastRoom() >= kv.Low || g.host.stuck.Load() }

// stall is since when the leader has sent entries that this node has no room for, and has
// committed nothing.
type stall struct {
	commit uint64
	since  time.Time
}

// indispensable reports whether the entries of m have to be taken although there is no room for
// tables, because no majority has them without this node.
func (g *Group) indispensable(m *pb.Message, now time.Time) bool {
	s := &g.round.stall
	if g.host.lastRoom() == kv.Stuck || m.GetCommit() >= m.GetIndex()+uint64(len(m.GetEntries())) {
		return false
	}
	if s.since.IsZero() || s.commit != m.GetCommit() {
		*s = stall{m.GetCommit(), now}
	}
	return now.Sub(s.since) >= stallMax
}

// spare returns how many bytes of entries may be taken in a cycle.
func (g *Group) spare() int {
	switch g.host.lastRoom() {
	case kv.Reserved:
		if g.lags() { // what it has taken needs space that the disk does not show yet
			return smallBytesMax
		}
	case kv.Low:
		return smallBytesMax
	case kv.Stuck:
		return urgentBytesMax
	}
	return math.MaxInt
}

func sizeOf(entries []*pb.Entry) (size int) {
	for _, e := range entries {
		size += len(e.GetData()) + entryOverhead
	}
	return size
}

// tellRoom reports the room to a new leader, and to any leader after a change.
func (g *Group) tellRoom(again bool) {
	g.mu.Lock()
	leader := g.lead.id
	g.mu.Unlock()
	now := told{leader, g.host.fullHere()}
	if leader == 0 || leader == g.host.options.ID || now == g.round.told && !again {
		return
	}
	g.round.told = now
	g.host.options.Send(leader, encodeFlag(frameRoom, g.id, now.full))
}

// told is a member's last report to its leader.
type told struct {
	leader uint64
	full   bool
}

// weigh checks, at the leader, whether a majority has room.
func (g *Group) weigh(now time.Time) {
	alive, roomy := map[uint64]bool{}, map[uint64]bool{}
	own := g.host.options.ID
	g.inbox.mu.Lock()
	for id, heard := range g.inbox.heard {
		alive[id] = now.Sub(heard) < aliveMax
		roomy[id] = alive[id] && !g.inbox.full[id]
	}
	g.inbox.mu.Unlock()
	alive[own], roomy[own] = true, !g.host.fullHere()

	g.mu.Lock()
	defer g.mu.Unlock()
	full := g.members.majority(alive) && !g.members.majority(roomy)
	if full != g.peers.full {
		g.peers.full = full
		if full {
			g.host.options.Logger.Error("too few nodes have disk space: only what frees some is written", "group", g.id)
		} else {
			g.host.options.Logger.Info("enough nodes have disk space", "group", g.id)
		}
	}
}

// majority reports whether the members in set form a quorum.
func (m *members) majority(set map[uint64]bool) bool {
	for _, voters := range [][]uint64{m.Voters, m.Outgoing} {
		n := 0
		for _, id := range voters {
			if set[id] {
				n++
			}
		}
		if len(voters) > 0 && n <= len(voters)/2 {
			return false
		}
	}
	return true
}

// yield removes the pre-vote requests from messages, if this node should not lead and others
// have not had their chance yet.
func (g *Group) yield(messages []*pb.Message) []*pb.Message {
	asks := func(m *pb.Message) bool { return m.GetType() == pb.MsgPreVote }
	if g.round.yielded >= yieldedMax || !slices.ContainsFunc(messages, asks) || !g.reluctant() {
		return messages
	}
	g.round.yielded++
	return slices.DeleteFunc(messages, asks)
}

// refuse fails the proposals that are not in the log yet.
func (g *Group) refuse(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range g.proposals.queue {
		p.end(nil, err)
	}
	g.proposals.queue = nil
	g.announceLocked() // The host may be stuck.
}
