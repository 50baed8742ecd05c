package log

import (
	"slices"
	"time"
)

// Status is how a group stands, as one node sees it.
type Status struct {
	ID, Leader, Term uint64
	// Applied is the last entry that the machine here has taken, Committed the last that
	// is known to be on a majority. First to Last are in the log; Bytes is about their size.
	Applied, Committed, First, Last, Bytes uint64
	// Behind says that the leader no longer has the next entry for this node: it needs a
	// new copy, under a new id.
	Behind bool
	// Full says that the reserve of this node's disk is reached.
	Full bool
	// Err is why the group has ended on this node.
	Err     error
	Members []MemberStatus
}

// MemberStatus is how a member stands. Only the leader knows Match, Behind and Full.
type MemberStatus struct {
	Member
	// Match is the last entry that the member is known to have.
	Match uint64
	// Heard is when the last frame came from it, zero if none did. Followers hear only
	// the leader.
	Heard time.Time
	// Behind says that the member's next entry is no longer in the log: it needs a new
	// copy, under a new id.
	Behind bool
	// Full says that the reserve of the member's disk is reached.
	Full bool
}

// Leader returns the id of the leader, 0 when there is none, and the term.
func (g *Group) Leader() (id, term uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.host.stuck.Load() {
		return 0, g.lead.term
	}
	return g.lead.id, g.lead.term
}

// Status returns how the group stands, as this node sees it.
func (g *Group) Status() Status {
	s := Status{ID: g.host.options.ID, Full: g.host.fullHere()}
	s.First, s.Last, s.Bytes = g.log.kept()
	g.inbox.mu.Lock()
	defer g.inbox.mu.Unlock()
	g.mu.Lock()
	defer g.mu.Unlock()
	if s.Term, s.Err = g.lead.term, g.err; !g.host.stuck.Load() {
		s.Leader = g.lead.id
	}
	s.Applied, s.Committed = g.applying.applied, g.applying.committed
	s.Behind = g.inbox.notice.behind && s.Leader != s.ID
	for _, m := range g.members.Known {
		p := g.peers.progress[m.ID]
		full := s.Leader == s.ID && g.inbox.full[m.ID] || m.ID == s.ID && s.Full
		s.Members = append(s.Members, MemberStatus{Member: m, Match: p.match, Heard: g.inbox.heard[m.ID], Behind: p.behind, Full: full})
	}
	return s
}

// Fitness is what the reports of the members say about one of them.
type Fitness struct {
	// SlowSync is how long its syncs take, if those of a majority are much faster. Otherwise it is 0.
	SlowSync time.Duration
	// LeaderHears says that this node has a leader, which gets the member's reports.
	LeaderHears bool
}

// Fitness returns what the last reports say about a member, which may be this one.
func (g *Group) Fitness(id uint64) Fitness {
	g.mu.Lock()
	defer g.mu.Unlock()
	f := Fitness{LeaderHears: slices.Contains(g.reportLocked(g.lead.id).heard, id)}
	r := g.reportLocked(id)
	// A member that starts writes its backlog in large batches, which take long on any disk.
	starts := r.starting || r.handicap&unready == unready
	if r.handicap&slowDisk != 0 && !starts {
		f.SlowSync = r.sync
	}
	return f
}

// reportLocked returns the last report of a member, or an empty one.
func (g *Group) reportLocked(id uint64) report {
	if id == g.host.options.ID {
		return g.steering.own
	}
	return g.steering.reports[id]
}

// Lag is how far this node is from serving a group.
type Lag struct {
	// Leaderless is how long this node has known no leader. It also grows while its disk hangs.
	Leaderless time.Duration
	// Writing is how long the write of the logs that is under way has lasted.
	Writing time.Duration
	// Entries is how many committed entries are not applied here, as far as this node knows.
	Entries uint64
	// Late says that some of them were committed seconds ago.
	Late bool
	// Applied is the last entry that the machine has taken.
	Applied uint64
	// Flowing says that entries have come in the last seconds. A node that receives a backlog may
	// not know where it ends: the news of that waits behind it.
	Flowing bool
}

// Lag returns how far this node is from serving the group. It is cheaper than Status.
func (g *Group) Lag() Lag {
	now := g.host.options.Now()
	var writing time.Duration
	if since := g.host.writingSince.Load(); since != nil {
		writing = now.Sub(*since)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	s, applied := &g.steering, g.applying.applied
	return Lag{
		Leaderless: now.Sub(s.led), Entries: max(g.committedLocked(), applied) - applied, Late: applied < s.committed[lateSeconds],
		Applied: applied, Flowing: g.applying.committed > s.committed[lateSeconds], Writing: writing,
	}
}

// Silence returns how long nothing has come from the member at an address.
func (g *Group) Silence(address string) time.Duration {
	g.inbox.mu.Lock()
	defer g.inbox.mu.Unlock()
	g.mu.Lock()
	defer g.mu.Unlock()
	var last time.Time
	for _, m := range g.members.Known {
		for _, at := range []time.Time{g.inbox.heard[m.ID], g.steering.reports[m.ID].at} {
			if m.Address == address && at.After(last) {
				last = at
			}
		}
	}
	return g.host.options.Now().Sub(last)
}
