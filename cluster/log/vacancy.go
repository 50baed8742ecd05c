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

// noteLeaderLocked is part of each cycle. It keeps the time at which a leader was last known.
func (g *Group) noteLeaderLocked(now time.Time) {
	s := &g.steering
	elected := g.lead.id == g.host.options.ID && s.leader == 0
	if elected && !s.vacancy.SinceStart && now.Sub(s.led) >= s.vacancy.To.Sub(s.vacancy.From) {
		// The subtraction keeps the length right if the wall clock has stepped meanwhile.
		s.vacancy = Vacancy{From: now.Add(-now.Sub(s.led)), To: now, SinceStart: !s.everLed}
	}
	s.leader = g.lead.id
	if s.leader != 0 {
		s.led = now
		s.everLed = true
	}
}
