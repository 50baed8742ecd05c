// Package schedule decides which round of a rule group is next, which recordings wait, and which rounds are lost.
// It has no clock, lock, goroutine or store. A group repeats three calls:
//
//	step := s.Next(now)      // a round, an owed round, rounds to skip, or a time to wait for
//	s.Begin(now, &step)      // which rules run; the group has waited for other regions by now
//	s.Done(step, outcome)    // the only call that passes a round
//
// The group then stores the losses of Report, Backlog and Due, in this order. Its successor calls Restore and Inherit.
// A group with catch_up finds its rounds in its own results, and shares only Cursor.
//
// Above: rules. Below: gap.
// Concurrency: one goroutine at a time uses a Schedule.
// Invariant: a cursor passes a round only if the round is stored, lies in a Loss, or is skipped for a reason that
// docs/reference/BEHAVIOUR.md names. A recording runs its rounds in order.
// Read schedule.go first, then backlog.go and done.go. The stories in testdata show each case.
package schedule
