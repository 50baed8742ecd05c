package schedule

import (
	"cmp"
	"slices"
	"time"

	"github.com/varve-db/varve/gap"
)

// How a recording waits for a takeover or an import. A stored value cannot be corrected, but a late one is right.
//
//  1. The recording owes a round that reads what is left to copy, or that reads a round which another recording owes.
//     It then owes all later rounds too. These rounds are its backlog.
//  2. Between its rounds the group evaluates the oldest owed round that need not wait any longer.
//  3. If catching up takes as long as the recording may wait, the remaining rounds are lost.

// Inputs tell a Schedule about its group. Without gaps and backlogs it asks nothing about a rule.
type Inputs interface {
	// Gaps returns the pending gaps for which recordings may wait, and the backlogs of all groups.
	Gaps() []gap.Gap
	// Reads reports whether a round of a rule meets a gap.
	Reads(rule int, at time.Time, g *gap.Gap) bool
	// Alerted reports whether an alert reads a recording, directly or not.
	Alerted(rule int) bool
	// Sources returns the rules of this group that a rule reads. Behind says that it also reads a recording of
	// another group which owes a round before at.
	Sources(rule int, at time.Time) (own []int, behind bool)
	// HandedOver reports whether a round was due before this evaluator took the group over in a cluster with shards.
	HandedOver(at time.Time) bool
}

// recording is how far a rule has come.
type recording struct {
	Cursor
	name string
	// owes says that the rounds from Next on are a backlog.
	owes bool
	// opened is when the cause of the backlog opened. It stays until a round meets no such gap, so that a series
	// of imports counts as one.
	opened time.Time
	// deadline ends the catching up. It is zero until the first owed round can run.
	deadline time.Time
}

// Backlog is the stored form of all backlogs of a group. Without a backlog it has no Names.
type Backlog struct {
	Names        []string // sorted
	From, Opened time.Time
}

// Backlog returns what the recordings owe.
func (s *Schedule) Backlog() (b Backlog) {
	for _, r := range s.rules {
		if !r.owes {
			continue
		}
		if b.Names = append(b.Names, r.name); len(b.Names) == 1 || r.Next.Before(b.From) {
			b.From = r.Next
			b.Opened = r.opened
		}
	}
	slices.Sort(b.Names)
	b.Names = slices.Compact(b.Names)
	return b
}

// Restore gives a new schedule the rounds that it owed before a stop, and those of the stop.
func (s *Schedule) Restore(now time.Time, b Backlog) {
	// No wait, catching up and tolerated outage are longer together.
	tooOld := now.Sub(b.From) > 3*s.options.Tolerance
	for _, name := range b.Names {
		// The stored time is cut to a millisecond.
		owed, continued := recording{Cursor: Cursor{s.slot(b.From.Add(time.Millisecond))}, name: name, owes: true, opened: b.Opened}, false
		for i := range s.rules {
			if s.rules[i].name == name && !tooOld {
				s.rules[i] = owed
				continued = true
			}
		}
		if !continued {
			s.dropped = append(s.dropped, owed)
		}
	}
}

// Owes returns the oldest round of a rule's backlog, if it has one.
func (s *Schedule) Owes(rule int) (time.Time, bool) { return s.rules[rule].Next, s.rules[rule].owes }

func (s *Schedule) owesAny() bool {
	return slices.ContainsFunc(s.rules, func(r recording) bool { return r.owes })
}

// Begin decides which rules run in a step. In a Round it takes step 1.
func (s *Schedule) Begin(now time.Time, step *Step) {
	gaps := s.inputs.Gaps()
	if len(gaps) > 0 || s.owesAny() {
		step.idle = slices.Repeat([]bool{true}, len(s.rules))
	}
	for i := range s.rules {
		r := &s.rules[i]
		if step.Kind == Owed {
			step.idle[i] = !r.owes || !r.Next.Equal(step.At) || s.mustWait(now, i, step.idle)
			continue
		}
		if !r.owes && !slices.ContainsFunc(gaps, func(g gap.Gap) bool { return s.inputs.Reads(i, step.At, &g) }) {
			r.opened = time.Time{}
		}
		if step.idle == nil {
			continue
		}
		s.oweIfEarly(now, i, gaps)
		step.idle[i] = r.owes
		r.followCorrections(gaps)
	}
}

// followCorrections keeps a backlog as young as a running correction. So it still holds alerts while it catches up.
func (r *recording) followCorrections(gaps []gap.Gap) {
	for _, g := range gaps {
		if r.owes && g.Corrects() && g.Opened.After(r.opened) {
			r.opened = g.Opened
		}
	}
}

func (s *Schedule) oweIfEarly(now time.Time, rule int, gaps []gap.Gap) {
	if r := &s.rules[rule]; r.name != "" && !r.owes && s.mustWait(now, rule, nil) {
		r.owes = true
		r.opened = cmp.Or(r.opened, newestOpening(gaps), now)
		r.deadline = time.Time{}
	}
}

// Overtaken takes step 1 again for the rest of a Round, in which a rule has met a new gap. It reports whether
// that rule has begun to owe the round.
func (s *Schedule) Overtaken(now time.Time, rule int, at time.Time) bool {
	if r := &s.rules[rule]; r.owes || !r.Next.Equal(at) {
		return false
	}
	gaps := s.inputs.Gaps()
	for i := rule; i < len(s.rules); i++ {
		s.oweIfEarly(now, i, gaps)
	}
	return s.rules[rule].owes
}

func newestOpening(gaps []gap.Gap) time.Time {
	if len(gaps) == 0 {
		return time.Time{}
	}
	return slices.MaxFunc(gaps, func(a, b gap.Gap) int { return a.Opened.Compare(b.Opened) }).Opened
}

// oldestReady returns the round of step 2, or zero. It starts the deadlines, also in a group without time between its rounds.
func (s *Schedule) oldestReady(now time.Time) (at time.Time) {
	for i := range s.rules {
		if r := &s.rules[i]; r.owes && !r.Next.After(s.last) && !s.mustWait(now, i, nil) {
			r.deadline = cmp.Or(r.deadline, now.Add(s.waitMax(i)))
			if at.IsZero() || r.Next.Before(at) {
				at = r.Next
			}
		}
	}
	return at
}

// dropOverdue takes step 3. The rule goes on like a new one.
func (s *Schedule) dropOverdue(now time.Time) {
	for i, r := range s.rules {
		if r.owes && !r.deadline.IsZero() && !now.Before(r.deadline) {
			s.dropped = append(s.dropped, r)
			s.rules[i] = recording{name: r.name, opened: r.opened}
		}
	}
}

// waitMax is how long a recording may wait, and then again how long it may catch up.
func (s *Schedule) waitMax(rule int) time.Duration {
	if s.options.WarmUp > 0 && !s.inputs.Alerted(rule) {
		return s.options.Tolerance
	}
	return s.options.WarmUp
}

// mustWait reports whether it is too early for a recording's next round. Idle marks the rules that do not run before
// the recording in the same step. If it is nil, no rule does.
func (s *Schedule) mustWait(now time.Time, rule int, idle []bool) bool {
	at := s.rules[rule].Next
	own, behind := s.inputs.Sources(rule, at)
	// The oldest owed round of all waits for no other one, so a cycle of rules goes on.
	comesFirst := func(i int) bool {
		source := &s.rules[i]
		sameRound := source.Next.Equal(at) && i < rule && (idle == nil || idle[i])
		return source.owes && (source.Next.Before(at) || sameRound)
	}
	return behind || slices.ContainsFunc(own, comesFirst) ||
		slices.ContainsFunc(s.inputs.Gaps(), func(g gap.Gap) bool { return s.awaits(now, rule, &g) })
}

// awaits reports whether a recording's next round waits for the history that a gap has left.
func (s *Schedule) awaits(now time.Time, rule int, g *gap.Gap) bool {
	r, policy, waited := &s.rules[rule], g.Cause.Policy().Recordings, g.Age(now)
	if g.Corrects() { // Once the command has stopped, an alert needs the results of its recordings.
		waits := waited < s.waitMax(rule) || g.State == gap.Filling && waited < s.options.Tolerance
		return s.options.WarmUp > 0 && waits && s.inputs.Reads(rule, r.Next, g)
	}
	waits := policy == gap.Wait
	if policy == gap.WaitUnlessAlerted && !s.inputs.Alerted(rule) {
		waited = max(waited, now.Sub(cmp.Or(r.opened, now)).Abs())
		// An import may run beside production. So it does not long hold up a rule whose present input is whole.
		waits = waited < s.options.WarmUp || s.inputs.Reads(rule, now, g)
	}
	return waits && g.State == gap.Filling && waited < s.waitMax(rule) && s.inputs.Reads(rule, r.Next, g)
}
