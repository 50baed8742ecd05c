package log

import "time"

// This file measures how long a Raft group had no leader. No scrapes are stored in such a period. So the server asks a
// newly elected leader for the period, and tells the user that samples are missing there (server/noleader.go).

// Vacancy is a period in which this node knew no leader. It ended when this node won the election.
type Vacancy struct {
	From, To time.Time
	// SinceStart says that the node has known no leader since its start, so the vacancy may have begun before From.
	SinceStart bool
}

// TakeVacancy returns the longest period without a leader that has ended since the last call, and forgets it. ok is
// false if there was none.
func (g *Group) TakeVacancy() (v Vacancy, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	v, g.steering.vacancy = g.steering.vacancy, Vacancy{}
	return v, !v.To.IsZero()
}

// noteLeaderLocked runs in each round of the group's control loop (steer.go), with g.mu held. It remembers in s.led
// when this node last knew a leader. If this node has just been elected, it records the time since then as a Vacancy.
func (g *Group) noteLeaderLocked(now time.Time) {
	s := &g.steering
	leader, leaderBefore := g.lead.id, s.leader // 0 stands for none.
	justElected := leader == g.host.options.ID && leaderBefore == 0
	leaderless := now.Sub(s.led)
	// A vacancy that began before the start may be of any length, so no later one replaces it.
	isLongest := !s.vacancy.SinceStart && leaderless >= s.vacancy.To.Sub(s.vacancy.From)
	if justElected && isLongest {
		// The subtraction keeps the length right if the wall clock has stepped meanwhile.
		s.vacancy = Vacancy{From: now.Add(-leaderless), To: now, SinceStart: !s.hadLeader}
	}
	s.leader = leader
	if leader != 0 {
		s.led = now
		s.hadLeader = true
	}
}
