package member

import (
	"time"
)

// The nodes of a cluster replicate samples through a Raft log, and store no scrapes while that log has no leader. This
// file tells server/noleader.go about such a period, which is called a vacancy. The server pages somebody while it
// lasts, and afterwards lists it as a period in which samples are missing.

// KnowsLeader reports whether this node has known a leader of the samples' Raft log within the last second.
func (m *Member) KnowsLeader() bool { return m.samples.Log().Lag().Leaderless < time.Second }

// TakeVacancy returns the period without a leader since whose end this node has led. It returns each period only
// once, and ok is false if there is none. Raft elects only a node with the newest log, so no other leader has stored
// samples in that period.
func (m *Member) TakeVacancy() (from, to time.Time, ok bool) {
	v, ok := m.samples.Log().TakeVacancy()
	if !ok || !v.SinceStart {
		return v.From, v.To, ok
	}
	// The period began before this process started. So it counts from when the previous process last had a leader. Two
	// cases report nothing: a new store never had a leader, and a restore from a backup reports its missing samples
	// itself.
	from = m.completeAtStart
	restored := m.options.Restored != nil && m.options.Restored().After(from)
	return from, v.To, !from.IsZero() && !restored
}
