package shardtest

import (
	"fmt"
	"time"
)

// upsetClock lets the leader's clock jump, and restarts that node with its clock wrong in the other direction.
// The step explains no gap and no loss. It mends the clock before VarveClocksDiffer fires.
func (s *story) upsetClock() {
	wrong := s.leader(1)
	skew := oneOf(s.random, time.Minute, 2*time.Hour, 400*wholeDay) * oneOf[time.Duration](s.random, 1, -1)
	expectNamed := func() {
		s.live(2 * storyRound)
		s.contains("the status", s.findings(s.leader(1)), fmt.Sprintf("the clock of n%d is %s", wrong, skew.Abs()))
		s.glance()
	}
	s.note("the clock of n%d jumps by %s", wrong, skew)
	s.setClock(wrong, skew)
	expectNamed()
	s.setClock(wrong, -skew)
	s.restart(wrong)
	expectNamed()
	s.setClock(wrong, 0)
}
