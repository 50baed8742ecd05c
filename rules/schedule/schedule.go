package schedule

import (
	"slices"
	"time"
)

const (
	// HandoverMax is how long ago a round may have been due for a group's next evaluator to run it.
	HandoverMax = 10 * time.Second
	// heldMax is how late a round may begin that came due while its group waited for other regions.
	heldMax = 15 * time.Second
	// askEvery is how often a group with a backlog asks whether its wait is over.
	askEvery = time.Second
)

// Options are what a reload does not change.
type Options struct {
	// Hash spreads the groups over their interval.
	Hash uint64
	// A recording waits up to WarmUp if an alert reads it, and else up to Tolerance. Without a WarmUp none waits.
	WarmUp, Tolerance time.Duration
}

// Plan is a group's definition.
type Plan struct {
	Interval time.Duration
	// Records has the metric of each rule. It is empty for an alerting rule.
	Records []string
	// CatchUp says that the group chooses its rounds itself.
	CatchUp bool
}

// Schedule has a cursor for each recording of a group. Replan has to follow New.
type Schedule struct {
	options Options
	inputs  Inputs
	plan    Plan
	// rules has an entry for each rule. That of an alerting rule has no name, and owes nothing.
	rules []recording
	// dropped are backlogs that will not run. The next step loses them.
	dropped []recording
	// last is the newest round that the group has left behind. It is zero until Next has seen the interval.
	last time.Time
	// due is the next round. Between two steps, each recording without a backlog has passed all earlier rounds.
	due time.Time
	// held is the last round that came due in a wait for other regions.
	held time.Time
	lost []Loss
}

// Kind says what a Step asks for.
type Kind uint8

// The kinds of steps. Round and Owed need Begin and Done, and Skip needs Done.
const (
	Wait    Kind = iota // Ask again at Until.
	Round               // Evaluate the round At.
	Owed                // Evaluate the owed round At. If that cannot begin by Until, ask again.
	Skip                // Rounds before At will not run.
	Rewind              // The clock has stepped back from Until to At.
	CatchUp             // Let the group choose.
)

// Step is what a group does next.
type Step struct {
	Kind      Kind
	At, Until time.Time
	// Missed counts the rounds between the last Round and this one.
	Missed int64
	// idle marks the rules that do not run. Without a backlog it is nil.
	idle []bool
}

// Runs reports whether a rule takes part in a step that has begun.
func (s Step) Runs(rule int) bool { return s.idle == nil || !s.idle[rule] }

// New returns a schedule without rules.
func New(inputs Inputs, o Options) *Schedule { return &Schedule{options: o, inputs: inputs} }

// Slot returns the last time of a round that is not after now.
func Slot(hash uint64, interval time.Duration, now time.Time) time.Time {
	since := (now.UnixNano() - int64(hash%uint64(interval))) % int64(interval)
	if since < 0 {
		since += int64(interval)
	}
	return now.Add(-time.Duration(since)).UTC()
}

func (s *Schedule) slot(now time.Time) time.Time { return Slot(s.options.Hash, s.plan.Interval, now) }

// Replan puts a plan in force, and voids a step that has not begun. Predecessors has the former index of each
// rule, or -1. It is nil for the first plan.
func (s *Schedule) Replan(p Plan, predecessors []int) {
	if p.Interval != s.plan.Interval || p.CatchUp != s.plan.CatchUp {
		s.last = time.Time{}
	}
	old := s.rules
	s.plan = p
	s.rules = make([]recording, len(p.Records))
	for i := 0; i < len(s.rules) && !p.CatchUp; i++ {
		if predecessors != nil && predecessors[i] >= 0 {
			s.rules[i] = old[predecessors[i]]
			old[predecessors[i]].owes = false
		}
		s.rules[i].name = p.Records[i]
	}
	s.dropped = append(s.dropped, slices.DeleteFunc(old, func(r recording) bool { return !r.owes })...)
}

// Inherit takes the last evaluator's Due, after Restore. The first step skips the rounds since then.
func (s *Schedule) Inherit(due time.Time) {
	for i := range s.rules {
		if !s.rules[i].owes {
			s.rules[i].Next = due
		}
	}
}

// Due returns the next round. Each earlier round is passed, or is in the Backlog.
func (s *Schedule) Due() time.Time { return s.due }

// Held notes a wait for other regions. A round that came due meanwhile is not skipped.
func (s *Schedule) Held(from, to time.Time) {
	if slot := s.slot(to); slot.After(from) {
		s.held = slot
	}
}

// Next returns the next step. Of the rounds that came due during the last step, only the newest runs.
// A round that is due comes before owed rounds.
func (s *Schedule) Next(now time.Time) Step {
	interval, at := s.plan.Interval, s.slot(now)
	following := s.last.Add(interval)
	switch {
	case s.due.IsZero() && now.Sub(at) < HandoverMax && s.inputs.HandedOver(at):
		s.last = at.Add(-interval) // The last evaluator may have stopped before this round. A repeated round yields the same.
	case s.last.IsZero() || s.plan.CatchUp:
		s.last = at
	case s.last.Sub(now) > interval:
		step := Step{Kind: Rewind, At: at, Until: s.last}
		s.last = at
		return step
	case !following.After(s.held) && following.Before(now) && now.Sub(following) < heldMax:
		at = following
	}
	owed := s.oldestReady(now)
	s.due = s.last.Add(interval)
	if at.After(s.last) {
		s.due = at
		s.dropOverdue(now)
	}
	switch {
	case s.align() || len(s.dropped) > 0:
		return Step{Kind: Skip, At: s.due}
	case s.plan.CatchUp:
		return Step{Kind: CatchUp}
	case at.After(s.last):
		return Step{Kind: Round, At: at, Missed: int64(at.Sub(s.last)/interval) - 1}
	case !owed.IsZero():
		return Step{Kind: Owed, At: owed, Until: s.due}
	case s.owesAny() && s.due.Sub(now) > askEvery:
		return Step{Until: now.Add(askEvery)}
	}
	return Step{Until: s.due}
}

// align moves the cursors of new rules to the due round, and those that a step of the clock has left ahead of it.
// It reports whether a rule without a backlog is behind.
func (s *Schedule) align() (behind bool) {
	for i := range s.rules {
		r := &s.rules[i]
		if r.name == "" || r.Next.IsZero() || r.Next.After(s.due) {
			r.Next = s.due
		}
		behind = behind || !r.owes && r.Next.Before(s.due)
	}
	return behind
}
