package log

import "time"

// Vacancy is a time in which a node knew no leader, and which its own election has ended.
type Vacancy struct {
	From, To time.Time
	// SinceStart says that the node has known no leader since its start, so the vacancy may have begun before From.
	SinceStart bool
}

// TakeVacancy returns the longest vacancy since its last call, if there was one.
func (g *Group) TakeVacancy() (v Vacancy, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	v, g.steering.vacancy = g.steering.vacancy, Vacancy{}
	return v, !v.To.IsZero()
}

// noteLeaderLocked is part of each cycle. It keeps the time at which any leader was last known, and notes a vacancy
// when this node has just been elected.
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
