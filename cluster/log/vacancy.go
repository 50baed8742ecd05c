package log

import "time"

// This file measures how long a Raft group had no leader. No scrapes are stored in such a period. So the server asks a
// leader for the period, and tells the user that samples are missing there (server/noleader.go).
//
// A node that runs sees its leader go, and counts from then until it wins an election. A suspended node sees nothing: it
// wakes with its old leader, or leads on. But its Current jumps, which is called a lapse. A lapse alone may mean that
// only this node was away. So the members tell each other until when they have heard a majority, and a leader records the
// part of its lapse that no member accounts for.

const (
	// lapseMin is more than Current moves at once, and than a node needs to miss its leader.
	lapseMin = 10 * time.Second
	// lapseKept is how long a follower remembers its lapse, for an election that follows. A leader of release 0.9.0
	// never accounts for it.
	lapseKept = 15 * time.Second
)

// Vacancy is a period in which no leader had a majority. This node has led since its end.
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
// A leader also records its lapse.
func (g *Group) noteLeaderLocked(now time.Time) {
	s := &g.steering
	leader, leaderBefore := g.lead.id, s.leader // 0 stands for none.
	leads := leader == g.host.options.ID
	if leads && leaderBefore == 0 {
		// The subtraction keeps the length right if the wall clock has stepped meanwhile.
		s.noteVacancy(Vacancy{From: now.Add(-now.Sub(s.led)), To: now, SinceStart: !s.hadLeader})
		if slept := s.hadLeader && s.led.Sub(s.currency.accounted) > lapseMin; !slept {
			s.currency.account(now) // Otherwise the same period would count again, as a lapse.
		}
	}
	if lapse, ok := s.currency.takeLapse(now, leads); ok {
		s.noteVacancy(lapse)
	}
	s.leader = leader
	if leader != 0 {
		s.led = now
		s.hadLeader = true
	}
}

func (s *steering) noteVacancy(v Vacancy) {
	// A vacancy that began before the start may be of any length, so no later one replaces it.
	if !s.vacancy.SinceStart && v.To.Sub(v.From) >= s.vacancy.To.Sub(s.vacancy.From) {
		s.vacancy = v
	}
}

// takeLapse moves accounted up to Current. For a leader it returns the step, if that is a lapse.
func (c *currency) takeLapse(now time.Time, leads bool) (v Vacancy, ok bool) {
	length := c.at.Sub(c.accounted)
	lapsed := length > lapseMin
	if lapsed && !leads {
		if c.resumed.IsZero() {
			c.resumed = now
		}
		if now.Sub(c.resumed) < lapseKept {
			return Vacancy{}, false
		}
	}
	ok = lapsed && leads && !c.accounted.IsZero()
	c.resumed = time.Time{}
	c.account(c.at)
	return Vacancy{From: c.at.Add(-length), To: c.at}, ok
}

func (c *currency) account(until time.Time) {
	if until.After(c.accounted) {
		c.accounted = until
	}
}

// accountedAge returns the field accounted of an echo.
func (c *currency) accountedAge(now time.Time) uint64 {
	if c.accounted.IsZero() {
		return 0
	}
	return 1 + uint64(max(now.Sub(c.accounted).Milliseconds(), 0))
}
