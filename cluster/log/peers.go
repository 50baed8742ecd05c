package log

import (
	"sync"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

const (
	// noticeTicks is how often the leader tells what all members have.
	noticeTicks = 10
	// inboxBytesMax and inboxMax bound what has come and is not taken. A cycle takes all.
	inboxBytesMax = 64 << 20
	inboxMax      = 16 << 10
)

// inbox holds what peers have sent since the last cycle.
type inbox struct {
	mu       sync.Mutex
	messages []*pb.Message
	bytes    int
	notice   notice
	link     leaderLink
	heard    map[uint64]time.Time
	full     map[uint64]bool      // disks of members, as far as they have told this node
	busy     map[uint64]time.Time // when members last told that they are
}

// Receive takes a frame that the member from has sent, and owns it from then on. It
// does not block: what finds no room is dropped, as a network may.
func (h *Host) Receive(from uint64, frame []byte) {
	if len(frame) < frameHeadBytes {
		return
	}
	kind, id, body := frame[0], uint16(frame[1])<<8|uint16(frame[2]), frame[frameHeadBytes:]
	g := h.group(id)
	if g == nil {
		return // it is not open yet
	}
	var err error
	switch kind {
	case frameMessage, frameEntries:
		var m *pb.Message
		if m, err = decodeMessage(kind, body); err == nil && welcome(m, from) {
			g.inbox.put(m, from, len(frame), h.options.Now())
			h.wake()
		}
	case frameNotice:
		var n notice
		if n, err = decodeNotice(body); err == nil {
			g.inbox.mu.Lock()
			g.inbox.notice = n
			g.inbox.mu.Unlock()
		}
	case frameRoom:
		var full bool
		if full, err = decodeFlag(body); err == nil {
			g.inbox.mu.Lock()
			if g.inbox.full == nil {
				g.inbox.full = map[uint64]bool{}
			}
			g.inbox.full[from] = full
			g.inbox.mu.Unlock()
		}
	case frameStanding:
		err = g.receiveStanding(from, body)
	case frameChain:
		err = g.receiveChain(body)
	case frameBusy:
		var busy bool
		if busy, err = decodeFlag(body); err == nil {
			g.inbox.setBusy(from, busy, h.options.Now())
			h.wake()
		}
	}
	if err != nil {
		h.options.Logger.Warn("frame of a peer was dropped", "peer", from, "group", id, "error", err)
	}
}

// welcome says whether a message is of a kind that members send each other, and really
// from the sender. Snapshots and proposals of others are none.
func welcome(m *pb.Message, from uint64) bool {
	switch m.GetType() {
	case pb.MsgTransferLeader: // names the heir as its sender
		return true
	case pb.MsgApp, pb.MsgAppResp, pb.MsgHeartbeat, pb.MsgHeartbeatResp, pb.MsgVote, pb.MsgVoteResp,
		pb.MsgPreVote, pb.MsgPreVoteResp, pb.MsgReadIndex, pb.MsgReadIndexResp, pb.MsgTimeoutNow, pb.MsgBeat:
		return m.GetFrom() == from
	}
	return false
}

func (b *inbox) put(m *pb.Message, from uint64, size int, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.heard == nil {
		b.heard = map[uint64]time.Time{}
	}
	b.heard[from] = now
	if len(b.messages) < inboxMax && b.bytes+size <= inboxBytesMax {
		b.messages = append(b.messages, m)
		b.bytes += size
	}
}

func (b *inbox) take() ([]*pb.Message, leaderLink) {
	b.mu.Lock()
	defer b.mu.Unlock()
	messages := b.messages
	b.messages, b.bytes = nil, 0
	newest := b.link
	b.link = leaderLink{}
	return messages, newest
}

// peers is what the leader knows of the others. Group.mu guards it.
type peers struct {
	heir      uint64 // is to lead
	elections uint64
	failovers uint64 // elections that this node has won without a handover
	ticks     int    // since the last notice
	progress  map[uint64]progress
	full      bool // too many of their disks are
	waits     []*memberWait
	mayLag    bool // see AllowLag
	awaiting  awaiting
}

type progress struct {
	match  uint64
	behind bool
}

func (p *peers) takeHeir(mu *sync.Mutex) uint64 {
	mu.Lock()
	defer mu.Unlock()
	heir := p.heir
	p.heir = 0
	return heir
}

// observe looks once a tick at how far the members are, and once a second at what of
// the log is not needed any more.
func (g *Group) observe(now time.Time) {
	known := map[uint64]progress{}
	held := g.log.last
	first, _, _ := g.log.kept()
	if g.round.role == raft.StateLeader {
		g.raw.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
			behind := id != g.host.options.ID && (p.Next < first || p.Match > 0 && p.Match+1 < first)
			known[id] = progress{p.Match, behind}
			held = min(held, p.Match)
		})
	} else {
		held = 0
	}
	g.mu.Lock()
	g.peers.progress = known
	g.peers.ticks++
	due := g.peers.ticks >= noticeTicks
	if due {
		g.peers.ticks = 0
	}
	applied := g.applying.applied
	g.mu.Unlock()
	if g.round.role == raft.StateLeader {
		g.weigh(now)
	}
	g.tellRoom(due)
	if !due {
		return
	}
	g.round.chain.due = true
	if g.round.role == raft.StateLeader {
		for _, id := range g.members.all() {
			if id != g.host.options.ID {
				g.host.options.Send(id, encodeNotice(g.id, notice{held, known[id].behind}))
				g.sendChain(id)
			}
		}
	} else {
		g.inbox.mu.Lock()
		held = g.inbox.notice.held
		g.inbox.mu.Unlock()
	}
	o := &g.host.options
	keep := o.KeepBytes
	if g.host.fullHere() {
		keep = min(keep, keptFullBytesMax)
	}
	enough := max(held, min(g.log.outdated(now.Add(-o.KeepFor), uint64(keep)), g.unawaited(now)))
	g.round.cut = min(enough, applied, g.state.taken, g.released.Load())
	if kept := g.log.needed.Load(); kept > 0 { // It is read after the release, before which it was set.
		g.round.cut = min(g.round.cut, kept-1)
	}
	if g.released.Load() > g.state.released {
		g.unsaved.state = true
	}
}

// send gives frames to the network. Followers that are as far as each other get the same.
func (g *Group) send(messages []*pb.Message) {
	var last load
	var frame []byte
	for _, m := range messages {
		g.addChecksum(m)
		g.tellVotes(m)
		to, next := m.GetTo(), loadOf(m)
		if next.first == nil || next != last {
			var err error
			if frame, err = encodeMessage(g.id, m); err != nil {
				panic(broken{err}) // Raft has made a message that cannot be written
			}
			last = next
		}
		g.host.options.Send(to, frame)
	}
}

// load is what tells messages with entries of one Ready apart, but for the receiver.
type load struct {
	first                        *pb.Entry // nil: the frame is not shared
	entries                      int
	term, index, logTerm, commit uint64
}

func loadOf(m *pb.Message) load {
	if m.GetType() != pb.MsgApp || len(m.Entries) == 0 || m.Context != nil {
		return load{}
	}
	return load{m.Entries[0], len(m.Entries), m.GetTerm(), m.GetIndex(), m.GetLogTerm(), m.GetCommit()}
}
