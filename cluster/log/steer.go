package log

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/varve-db/varve/cluster/lead"
)

// A leader hands over to a voter with a lower handicap than its own. The handicap falls with
// each such step, so the lead cannot go round. Among equals the lead stays, unless the group
// follows another one.
//
// A handover begins with a pause: the leader no longer offers to take writes, and the writes
// under way can end. Only then does Raft transfer the lead.

const (
	// heirSilenceMax is how old the last frame of an heir may be.
	heirSilenceMax = time.Second
	// drainTicks bounds the pause before a transfer.
	drainTicks = 5
	// shunFor is how long a member is no heir after it has failed to take over.
	shunFor = 5 * time.Second
	// restFor lies between two handovers of one node for a slow disk or a cut. These are
	// measured, and a measurement may be wrong again and again.
	restFor = 10 * time.Second
	// lateSeconds is how long a committed entry may take to be applied on a node that keeps up.
	lateSeconds = 4
)

// steering is the state by which a group chooses its leader and members. Group.mu guards it.
// Only the cycle writes heir, so the cycle may read it without the lock. Offered is the cycle's alone.
type steering struct {
	reports   map[uint64]report // of other members
	own       report            // as last sent
	ticks     int
	heardAll  time.Time // when this member last heard all that others hear
	led       time.Time // when a leader was last known
	leader    uint64    // as of the last cycle
	hadLeader bool      // A leader was known since the start.
	vacancy   Vacancy   // that nobody has taken yet
	// committed is what was known to be committed anywhere: now, a second ago, and so on.
	committed [lateSeconds + 1]uint64
	// offered is the highest commit index that came with entries. Reports wait behind a backlog.
	offered uint64

	changes  changes  // of members, see change.go
	currency currency // see current.go

	follows *Group
	heir    uint64 // of the handover that is under way
	waited  int    // ticks since it began
	asked   bool   // Raft transfers the lead
	shunned map[uint64]time.Time
	silent  map[uint64]time.Time // when this member, as the leader, last missed another one
	rested  time.Time

	opened    uint64 // the last term that this node led and whose first entry it has applied
	announce  func(lead.View)
	announced lead.View
}

// Announce has tell called with the present view, and at each change. Tell must not block, and
// must not call the group.
func (g *Group) Announce(tell func(lead.View)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.steering.announce = tell
	g.steering.announced = g.viewLocked()
	tell(g.steering.announced)
}

// Follow makes the group prefer the leader of another group of its host.
func (g *Group) Follow(other *Group) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.steering.follows = other
}

func (g *Group) viewLocked() lead.View {
	v := lead.View{Term: g.lead.term}
	switch id := g.lead.id; {
	case g.err != nil || g.host.stuck.Load():
	case id == g.host.options.ID:
		v.Here = g.steering.opened == v.Term && g.steering.heir == 0
	default:
		if m := g.members.find(id); m != nil {
			v.Address = m.Address
		}
	}
	return v
}

func (g *Group) announceLocked() {
	s := &g.steering
	if s.announce == nil {
		return
	}
	if v := g.viewLocked(); v.Here != s.announced.Here || v.Address != s.announced.Address || v.Term != s.announced.Term {
		s.announced = v
		s.announce(v)
	}
}

// noteOpened is called with mu held, once the machine has applied the first entry of a term.
func (g *Group) noteOpened(term uint64, mine bool) {
	if mine {
		g.steering.opened = term
		g.announceLocked()
	}
}

// steer is part of each cycle. It announces a changed leader. Once a tick it also reports this
// member's standing, and takes a handover one step further.
func (g *Group) steer(now time.Time, tick bool) {
	if heir := g.peers.takeHeir(&g.mu); heir != 0 {
		g.raw.TransferLeader(heir)
	}
	if tick {
		g.spreadVotes()
		g.report(now)
		g.handOver(now)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.lead.id != g.host.options.ID {
		g.steering.heir = 0
	}
	g.noteLeaderLocked(now)
	g.announceLocked()
}

// report tells the other members how this one stands: each second, and after a change.
func (g *Group) report(now time.Time) {
	g.mu.Lock()
	s := &g.steering
	s.committed[0] = max(g.committedLocked(), s.offered)
	due := s.ticks%noticeTicks == 0 || now.Sub(s.own.at) >= noticeTicks*tick
	if due {
		s.ticks = 0
		copy(s.committed[1:], s.committed[:])
	}
	s.ticks++
	own := g.assessLocked(now)
	own.at = s.own.at
	if due {
		own.at = now
	}
	changed := (own.handicap^s.own.handicap)&^lagging != 0 || own.starting != s.own.starting ||
		!slices.Equal(own.unreached, s.own.unreached)
	s.own = own
	witnesses := g.witnesses()
	own.echo = g.advanceLocked(now, due && witnesses)
	members := g.members.Known
	g.mu.Unlock()
	if !due && !changed {
		return
	}
	for _, m := range members {
		if m.ID == g.host.options.ID {
			continue
		}
		if own.echo.stamp != 0 && witnesses {
			g.mu.Lock()
			own.echo.seen = s.reports[m.ID].echo.stamp
			// The clock is read after seen. A node that was suspended in this cycle would give too small an age with now.
			own.echo.accounted = s.currency.accountedAge(g.host.options.Now())
			g.mu.Unlock()
		}
		g.host.options.Send(m.ID, own.encode(g.id))
	}
}

// committedLocked returns the last entry that is known to be committed, here or elsewhere.
func (g *Group) committedLocked() uint64 {
	return max(g.applying.committed, g.readers.latest, g.steering.committed[0], g.steering.reports[g.lead.id].committed)
}

// handOver begins, continues or gives up a handover.
func (g *Group) handOver(now time.Time) {
	s := &g.steering
	if g.round.role != raft.StateLeader {
		return
	}
	if s.heir == 0 {
		g.beginHandOver(now)
		return
	}
	status := g.raw.BasicStatus()
	g.mu.Lock()
	defer g.mu.Unlock()
	s.waited++
	switch quiet := len(g.proposals.queue)+len(g.proposals.logged) == 0; {
	case !s.asked && (quiet || s.waited >= drainTicks):
		s.asked = true
		g.raw.TransferLeader(s.heir)
	case s.asked && status.RaftState == raft.StateLeader && status.LeadTransferee == 0:
		g.host.options.Logger.Warn("leadership transfer failed, this node stays the leader", "group", g.id, "raft_id", s.heir)
		s.shunned[s.heir] = now
		s.heir = 0
	}
}

func (g *Group) beginHandOver(now time.Time) {
	heir, why := g.chooseHeir(now)
	if heir == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	s := &g.steering
	if why != 0 && why < lagging {
		if now.Sub(s.rested) < restFor {
			return
		}
		s.rested = now
	}
	s.heir = heir
	s.waited = 0
	s.asked = false
	g.host.options.Logger.Info("transferring leadership", "group", g.id, "raft_id", heir, "reason", why.String())
}

// chooseHeir returns the voter that should lead in this node's place, or 0. Why is what that
// voter does not suffer from; 0: it leads the group that this one follows.
func (g *Group) chooseHeir(now time.Time) (heir uint64, why handicap) {
	g.mu.Lock()
	follows := g.steering.follows
	g.mu.Unlock()
	preferred := uint64(0)
	if follows != nil {
		preferred, _ = follows.Leader()
	}
	g.inbox.mu.Lock()
	defer g.inbox.mu.Unlock()
	g.mu.Lock()
	defer g.mu.Unlock()
	ignored := handicap(0)
	if g.peers.full { // No leader could take writes.
		ignored = fullDisk
	}
	own := g.steering.own.handicap &^ (lagging | ignored)
	least := own
	for _, id := range g.members.Voters {
		h, ok := g.candidateLocked(id, now)
		h &^= ignored
		if ok && (h < least || h == least && id == preferred) {
			heir = id
			least = h
		}
	}
	return heir, own &^ least
}

// candidateLocked returns the handicap of a voter, and whether it could take the lead at all.
// The caller also holds the lock of the inbox.
func (g *Group) candidateLocked(id uint64, now time.Time) (h handicap, ok bool) {
	s, p := &g.steering, g.peers.progress[id]
	if now.Sub(s.shunned[id]) < shunFor {
		return 0, false
	}
	delete(s.shunned, id)
	h = s.reports[id].handicap
	if g.inbox.full[id] {
		h |= fullDisk
	}
	if p.match < s.committed[2] {
		h |= lagging
	}
	// A member only answers its leader, so behind a slow disk its reports are the fresher sign.
	silence := min(now.Sub(g.inbox.heard[id]), now.Sub(s.reports[id].at))
	if silence >= heirSilenceMax {
		s.silent[id] = now
	}
	// A member that returns may have restarted, and its first report can be a second late.
	if missed := s.silent[id]; s.reports[id].at.Before(missed) && now.Sub(missed) < standingMax {
		h |= unready
	}
	return h, id != g.host.options.ID && p.match > 0 && !p.behind && silence < heirSilenceMax
}

// HandsOver reports whether this node leads the group and has an heir to give it to, after
// Host.Leave.
func (g *Group) HandsOver() bool {
	g.mu.Lock()
	s := &g.steering
	leads := g.lead.id == g.host.options.ID && !g.host.stuck.Load()
	underWay := s.heir != 0 || s.own.handicap&leaving == 0 && len(g.members.Voters) > 1
	g.mu.Unlock()
	if !leads || underWay {
		return leads
	}
	heir, _ := g.chooseHeir(g.host.options.Now())
	return heir != 0
}

// reluctant reports whether this node should let others win an election. If all voters have
// its handicap, they would only wait for each other.
func (g *Group) reluctant() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	own := g.steering.own.handicap &^ lagging
	differs := func(id uint64) bool { return id != g.host.options.ID && g.steering.reports[id].handicap != own }
	return g.host.fullHere() || own != 0 && slices.ContainsFunc(g.members.Voters, differs)
}
