package log

import (
	"cmp"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// A message costs its receiver a wakeup, and one with entries costs an fsync too. So a leader
// under load holds back the appends that no caller waits for, and merges them:
//
//   - all appends for the voters that the majority does not need;
//   - for the other voters, the appends that only tell what is committed.
//
// Raft allows any delay of a message, and a merged append is one that Raft could have sent
// itself. So nothing here bears on safety, and followers need not know of it.

const (
	// holdMax is how long an append is held after AllowLag, and holdWatchedMax without it.
	holdMax        = 50 * time.Millisecond
	holdWatchedMax = 10 * time.Millisecond
	// holdEntriesMax bounds a held append, well below what Raft keeps in flight.
	holdEntriesMax = inFlightMax / 2
	// loadRounds is how many rounds must add entries within holdMax for appends to be held.
	loadRounds = 5
	// lateAfter is how long an entry may stay uncommitted before all voters get it.
	lateAfter = 10 * time.Millisecond
	// readingFor is how long a follower gets everything at once after it has asked for a barrier.
	readingFor = 100 * time.Millisecond
)

// holdTimes are holdMax, holdWatchedMax and lateAfter. Simulations stretch them, as their steps are coarse.
type holdTimes struct{ max, watched, late time.Duration }

// AllowLag says that no client watches the machine of a follower: all readers ask for a barrier.
// Under load a follower may then be 50 ms behind, in place of 10 ms.
func (g *Group) AllowLag() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.peers.mayLag = true
}

// feed is what a leader holds back. It belongs to the cycle.
type feed struct {
	// followers are the other voters, those with the most entries first. Equals keep their order,
	// so the first ones are those that answered first.
	followers []*follower
	// rounds are the times of the last rounds that added entries, the oldest first.
	rounds [loadRounds]time.Time
	// awaited is an entry that has waited for its commit since awaitedSince, or 0.
	awaited      uint64
	awaitedSince time.Time
	holdFor      time.Duration
}

// follower is another voter, as its leader feeds it.
type follower struct {
	id     uint64
	match  uint64
	steady bool      // It confirms what it gets, and has disk space.
	read   time.Time // It asked for a barrier then.
	wants  urgency

	held      *pb.Message
	heldBytes int
	heldSince time.Time
}

// urgency says which appends a follower gets at once.
type urgency uint8

const (
	wantsAll urgency = iota
	wantsEntries
	wantsNothing
)

func (f *feed) find(id uint64) *follower {
	for _, x := range f.followers {
		if x.id == id {
			return x
		}
	}
	return nil
}

// noteRead notes that a member waits for a barrier.
func (f *feed) noteRead(id uint64, now time.Time) {
	if x := f.find(id); x != nil {
		x.read = now
	}
}

// deliver sends the messages of a round, but for the appends that can wait, and the held appends
// that are due.
func (g *Group) deliver(messages []*pb.Message, now time.Time) {
	f := &g.round.feed
	if len(messages) == 0 && !slices.ContainsFunc(f.followers, (*follower).holds) {
		return
	}
	if len(g.round.Entries) > 0 {
		copy(f.rounds[:], f.rounds[1:])
		f.rounds[loadRounds-1] = now
	}
	g.rank(now)
	var out []*pb.Message
	for _, m := range messages {
		x := f.find(m.GetTo())
		switch {
		case x == nil || m.GetType() != pb.MsgApp:
			out = append(out, m)
		case !x.merge(m):
			out = x.release(out)
			x.hold(m, now)
		}
	}
	for _, x := range f.followers {
		if x.held == nil {
			continue
		}
		if x.urgent() || now.Sub(x.heldSince) >= f.holdFor {
			out = x.release(out)
			continue
		}
		g.host.wakeAt(x.heldSince.Add(f.holdFor))
		if f.awaited != 0 {
			g.host.wakeAt(f.awaitedSince.Add(g.host.options.hold.late))
		}
	}
	g.send(out)
}

// rank decides what each follower gets at once.
func (g *Group) rank(now time.Time) {
	f := &g.round.feed
	status := g.raw.BasicStatus()
	if status.RaftState != raft.StateLeader {
		*f = feed{} // The next leader sends what was held.
		return
	}
	g.updateFollowers()
	if commit := status.GetCommit(); f.awaited <= commit {
		f.awaited = 0
		if g.log.last > commit {
			f.awaited = g.log.last
			f.awaitedSince = now
		}
	}
	times := g.host.options.hold
	loaded := now.Sub(f.rounds[0]) < times.max
	late := f.awaited != 0 && now.Sub(f.awaitedSince) >= times.late
	g.mu.Lock()
	changing := status.LeadTransferee != 0 || g.steering.changes.now != nil || len(g.members.Outgoing) > 0
	paced := len(g.peers.waits) > 0
	f.holdFor = times.watched
	if g.peers.mayLag {
		f.holdFor = times.max
	}
	g.mu.Unlock()
	needed := len(g.members.Voters) / 2
	for i, x := range f.followers {
		switch {
		case !loaded || late || changing || paced || !x.steady || now.Sub(x.read) < readingFor:
			x.wants = wantsAll
		case i < needed:
			x.wants = wantsEntries
		default:
			x.wants = wantsNothing
		}
	}
}

// updateFollowers brings the list of followers up to date with Raft.
func (g *Group) updateFollowers() {
	f := &g.round.feed
	f.followers = slices.DeleteFunc(f.followers, func(x *follower) bool {
		return x.held == nil && !slices.Contains(g.members.Voters, x.id)
	})
	for _, x := range f.followers {
		x.steady = false
	}
	g.inbox.mu.Lock()
	defer g.inbox.mu.Unlock()
	g.raw.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if id == g.host.options.ID || p.IsLearner {
			return
		}
		x := f.find(id)
		if x == nil {
			x = &follower{id: id}
			f.followers = append(f.followers, x)
		}
		x.match = p.Match
		x.steady = p.State == tracker.StateReplicate && !g.inbox.full[id]
	})
	slices.SortStableFunc(f.followers, func(a, b *follower) int { return cmp.Compare(b.match, a.match) })
}

func (x *follower) holds() bool { return x.held != nil }

func (x *follower) hold(m *pb.Message, now time.Time) {
	m.Entries = slices.Clip(m.Entries) // Raft owns the array: merge must not write into it.
	x.held = m
	x.heldBytes = sizeOf(m.Entries)
	x.heldSince = now
}

// merge adds m to the held append, if there is one that m continues and that has room.
func (x *follower) merge(m *pb.Message) bool {
	held := x.held
	if held == nil || held.GetTerm() != m.GetTerm() || held.GetIndex()+uint64(len(held.Entries)) != m.GetIndex() {
		return false
	}
	bytes := x.heldBytes + sizeOf(m.Entries)
	if bytes > messageBytesMax && len(held.Entries) > 0 && len(m.Entries) > 0 {
		return false
	}
	held.Entries = append(held.Entries, m.Entries...)
	held.Commit = m.Commit
	x.heldBytes = bytes
	return true
}

// urgent reports whether the held append has to go before its time.
func (x *follower) urgent() bool {
	entries := len(x.held.Entries)
	return x.wants == wantsAll || x.wants == wantsEntries && entries > 0 ||
		entries >= holdEntriesMax || x.heldBytes >= messageBytesMax/2
}

// release moves the held append to out.
func (x *follower) release(out []*pb.Message) []*pb.Message {
	if x.held == nil {
		return out
	}
	out = append(out, x.held)
	x.held = nil
	return out
}

// outbid starts an election if m asks for a vote that this member must refuse because it has more
// entries, and it misses the leader too. The follower that was fed in batches cannot win, and its
// timeout would otherwise be lost.
func (g *Group) outbid(m *pb.Message, now time.Time) {
	s := g.raw.BasicStatus()
	if s.RaftState != raft.StateFollower || s.Lead == 0 || m.GetTerm() != s.GetTerm()+1 || m.GetIndex() >= g.log.last {
		return
	}
	g.inbox.mu.Lock()
	silence := now.Sub(g.inbox.heard[s.Lead])
	g.inbox.mu.Unlock()
	if silence >= electionTicks*tick/2 {
		_ = g.raw.Campaign() // It has no error for a follower.
	}
}
