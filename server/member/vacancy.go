package member

import (
	"time"
)

// KnowsLeader reports whether the log of samples has a leader at this moment, as far as this node knows.
func (m *Member) KnowsLeader() bool { return m.samples.Log().Lag().Leaderless < time.Second }

// TakeVacancy returns the time without a leader that this node's election has ended, once for each election.
// A node wins only with the newest log. So no other leader has stored samples in that time.
func (m *Member) TakeVacancy() (from, to time.Time, ok bool) {
	v, ok := m.samples.Log().TakeVacancy()
	if !ok || !v.SinceStart {
		return v.From, v.To, ok
	}
	// The time began before this process did. A new store knows no earlier leader, and a restored one has its own gap.
	from = m.completeAtStart
	restored := m.options.Restored != nil && m.options.Restored().After(from)
	return from, v.To, !from.IsZero() && !restored
}
