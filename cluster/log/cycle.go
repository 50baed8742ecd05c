package log

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/varve-db/varve/internal/invariant"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
)

// A cycle of the host goes, for all groups together:
//
//  1. take: Raft gets the tick, the frames, and what callers want.
//  2. write: what Raft wants stored goes into one batch. Messages that promise nothing
//     leave at once: a leader's entries travel while it writes them. Under load, the appends
//     that nobody waits for leave in batches (feed.go).
//  3. The batch is applied, with an fsync if it has entries, a term, a vote or the commit of a change of members.
//  4. finish: messages that confirm what is stored leave; committed entries go to the
//     machine; Raft goes on.
//
// It is repeated until nothing is left to do.

// round is what a group has between write and finish.
type round struct {
	raft.Ready
	active  bool
	confirm []*pb.Message // to be sent behind the fsync
	last    uint64        // entry that may be in the log or on its way there
	role    raft.StateType
	cut     uint64 // the log may go up to there
	yielded int    // elections in a row that were left to others
	handed  uint64 // the term for which a leader has last handed over to this node
	told    told   // to the leader, last
	busy    bool   // see spread.go
	stall   stall
	feed    feed
	chain   chain
	doubt   doubting
}

// take gives Raft what came since the last round, and returns whether there is something
// to write or to send.
func (g *Group) take(now time.Time, ticks int) (active bool) {
	tick := ticks > 0
	for range ticks {
		g.raw.Tick()
		g.observe(now)
	}
	g.receive(now)
	g.spread(now, tick)
	g.steer(now, tick)
	g.ask(tick)
	change := g.submitChange()
	if g.host.lastRoom() == kv.Stuck {
		g.refuse(kv.ErrFull)
	}
	proposals := g.submit(now)
	g.round.active = g.raw.HasReady()
	if g.round.active {
		g.round.Ready = g.raw.Ready()
		tail := g.round.Entries[len(g.round.Entries)-len(proposals):]
		g.locate(proposals, tail)
		if change != nil {
			e := g.round.Entries[len(g.round.Entries)-len(proposals)-1]
			g.mu.Lock()
			change.place = place{e.GetIndex(), e.GetTerm()}
			g.mu.Unlock()
		}
	}
	if g.round.active || g.unsaved.state || g.unsaved.members || g.votesUnsaved() {
		return true
	}
	g.deliver(nil, now)
	return false
}

// receive gives Raft the messages of others.
func (g *Group) receive(now time.Time) {
	crowded, spare := g.crowded(), g.spare()
	messages, newest := g.inbox.take()
	g.awaitChain(newest)
	for _, m := range lastHeartbeatResponses(messages) {
		g.hearVotes(m, now)
		if m.GetType() == pb.MsgBeat || g.diverges(m) || g.withholdsVote(m, now) {
			continue
		}
		switch m.GetType() {
		case pb.MsgApp:
			g.steering.offered = max(g.steering.offered, m.GetCommit())
			if size := sizeOf(m.GetEntries()); size > 0 && (crowded || size > spare && !g.indispensable(m, now)) {
				continue // the leader sends them again
			} else {
				spare -= size
			}
			g.round.last = max(g.round.last, m.GetIndex()+uint64(len(m.GetEntries())))
		case pb.MsgReadIndex: // Raft holds it back itself, but at a lone voter
			if len(g.members.Voters) == 1 && !g.knowsCommit() {
				continue // it is asked again
			}
			g.round.feed.noteRead(m.GetFrom(), now)
		case pb.MsgTimeoutNow:
			g.round.handed = m.GetTerm() + 1
		case pb.MsgPreVote:
			g.outbid(m, now)
		case pb.MsgHeartbeat: // names only what this member has confirmed
			if m.GetCommit() > g.round.last {
				panic(broken{fmt.Errorf("the leader counts on entry %d, the log ends at %d: %w", m.GetCommit(), g.round.last, ErrForgotten)})
			}
		}
		_ = g.raw.Step(m) // an error is one of a stranger's message
		if m.GetType() == pb.MsgVoteResp {
			g.noteTerm()
		}
	}
}

// lastHeartbeatResponses keeps only the last such response of each member, which confirms the
// earlier ones too. A member that returns answers hundreds of waiting heartbeats at once. For each
// response Raft would read and send its backlog's first message again, and meanwhile lose the lead.
func lastHeartbeatResponses(messages []*pb.Message) []*pb.Message {
	answered := make([]uint64, 0, 8)
	first := len(messages)
	for _, m := range slices.Backward(messages) {
		if m.GetType() == pb.MsgHeartbeatResp {
			if slices.Contains(answered, m.GetFrom()) {
				continue
			}
			answered = append(answered, m.GetFrom())
		}
		first--
		messages[first] = m
	}
	return messages[first:]
}

// crowded says that too much waits for the machine.
func (g *Group) crowded() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.applying.bytes > g.host.options.WaitingBytes
}

// settled says that there is a leader, and that it knows what is committed. The caller
// holds mu.
func (g *Group) settled() bool {
	return g.lead.id != 0 && (g.lead.id != g.host.options.ID || g.knowsCommit())
}

// knowsCommit says that this node, as the leader, knows what is committed: one that has
// just come does only once an entry of its own is.
func (g *Group) knowsCommit() bool {
	term, err := g.log.Term(g.state.commit)
	return err == nil && term == g.state.term
}

// noteTerm notes the term if this host leads it now.
func (g *Group) noteTerm() {
	if s := g.raw.BasicStatus(); s.RaftState == raft.StateLeader {
		g.mu.Lock()
		defer g.mu.Unlock()
		if led := &g.applying.led; !slices.Contains(*led, s.GetTerm()) {
			*led = append(*led, s.GetTerm())
		}
	}
}

// write adds to b what has to be in the store, and sends what need not wait for it. It
// returns whether the batch has to be durable before finish.
func (g *Group) write(b *kv.Batch, now time.Time) (sync bool) {
	r := &g.round
	if len(r.Entries) > 0 {
		first := r.Entries[0].GetIndex()
		invariant.Check(first > g.state.commit, "committed entries are never replaced", first, g.state.commit)
	}
	if !raft.IsEmptyHardState(r.HardState) {
		old, term, vote, commit := g.state, r.HardState.GetTerm(), r.HardState.GetVote(), r.HardState.GetCommit()
		invariant.Check(term >= old.term && commit >= old.commit, "term and commit index never fall", old.term, term, old.commit, commit)
		invariant.Check(term > old.term || old.vote == 0 || vote == old.vote, "a member votes once in a term", term, old.vote, vote)
		if vote != 0 && (term > old.term || old.vote == 0) {
			g.noteVote(b, g.host.options.Now())
		}
		g.state.term, g.state.vote, g.state.commit = term, vote, commit
		g.unsaved.state = true
	}
	g.log.append(b, r.Entries, now, min(time.Minute, g.host.options.KeepFor/8))
	if n := len(r.Entries); n > 0 {
		r.last = r.Entries[n-1].GetIndex()
	}
	if r.cut > 0 && g.log.cut(b, r.cut) {
		g.state.before = g.log.before
		cut, released := g.state.before.index, g.released.Load()
		invariant.Check(cut <= min(released, g.state.taken), "the log keeps what the machine needs", cut, released, g.state.taken)
		g.unsaved.state = true
	}
	r.cut = 0
	// Raft lets a crash forget the commit index. The former voters would then count again, and may be gone.
	newMembers := slices.ContainsFunc(r.CommittedEntries, func(e *pb.Entry) bool { return e.GetType() == pb.EntryConfChangeV2 })
	g.unsaved.state = g.unsaved.state || newMembers
	g.save(b)
	r.confirm = r.confirm[:0]
	messages := g.yield(r.Messages)
	hasty := messages[:0]
	for _, m := range messages {
		switch m.GetType() {
		case pb.MsgAppResp, pb.MsgVoteResp, pb.MsgPreVoteResp:
			r.confirm = append(r.confirm, m)
		default:
			hasty = append(hasty, m)
		}
	}
	g.deliver(hasty, now)
	return g.saveVotes(b) || r.MustSync || newMembers
}

// save adds the rows that have changed to b.
func (g *Group) save(b *kv.Batch) {
	if g.unsaved.members {
		row, err := json.Marshal(g.members)
		if err != nil {
			panic(err) // it has numbers and strings
		}
		b.Set(groupKey(g.id, rowMembers), row)
	}
	if g.unsaved.state || g.unsaved.members {
		g.state.released = max(g.state.before.index, g.released.Load())
		b.Set(groupKey(g.id, rowState), g.state.encode())
		g.saveChain(b)
	}
	g.unsaved.state, g.unsaved.members = false, false
}

// finish goes on once the batch is in the store.
func (g *Group) finish() error {
	r := &g.round
	if !r.active {
		return nil
	}
	g.send(r.confirm)
	bytes := 0
	for _, e := range r.CommittedEntries {
		at, s := e.GetIndex(), &g.state
		invariant.Check(s.taken < at && at <= s.commit, "committed entries are taken once", s.taken, at, s.commit)
		if err := g.changed(e); err != nil {
			return err
		}
		g.state.taken = e.GetIndex()
		r.chain.extend(e)
		g.compareChain()
		if e.GetIndex() > g.applying.resumed {
			bytes += len(e.GetData()) + entryOverhead
		}
	}
	g.mu.Lock()
	g.lead.term = g.state.term
	if r.SoftState != nil {
		if r.Lead != 0 && r.Lead != g.lead.id {
			g.peers.elections++
			if r.Lead == g.host.options.ID && g.state.term != r.handed {
				g.peers.failovers++
			}
		}
		g.lead.id, r.role = r.Lead, r.RaftState
		if r.Lead != 0 {
			r.yielded = 0
		}
	}
	for _, s := range r.ReadStates {
		g.readers.answer(s.RequestCtx, s.Index, g.applying.applied)
	}
	if bytes > 0 {
		g.applying.bytes += bytes
		g.applying.committed = max(g.applying.committed, g.state.taken)
		sleep.Wake(g.applying.more)
	}
	g.mu.Unlock()
	g.raw.Advance(r.Ready)
	if r.role == raft.StateCandidate {
		g.noteTerm() // a lone voter has elected itself
	}
	r.Ready, r.active = raft.Ready{}, false
	return nil
}
