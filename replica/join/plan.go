package join

import (
	"cmp"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/log"
)

const (
	votersMax = 5
	// lagMax is how many entries a member may lack and still count as complete: those
	// that are on their way.
	lagMax = 256
)

// ready reports whether a member has what the leader has, and is there.
func ready(s *log.Status, m log.MemberStatus, now time.Time) bool {
	return m.ID == s.ID || !m.Behind && m.Match > 0 && m.Match+lagMax >= s.Last && now.Sub(m.Heard) < silentAfter
}

// Voters returns how many of so many members are to vote.
func Voters(members int) int {
	size := min(votersMax, members)
	return size - (1 - size%2)
}

// plan returns what the leader of a group is to change among its members, if anything.
//
// Learners that are complete become voters, as long as their number stays odd: a fourth
// voter makes no failure more bearable than three do, and of two each is needed. So the
// second node stays a learner, and with the third both become voters at once. A complete
// node that has the name of another member takes that one's place in the same change.
// Any other one takes the place of a ghost.
func plan(s *log.Status, now time.Time) (changes []log.Member) {
	var voters, learners []log.MemberStatus
	for _, m := range s.Members {
		if m.Role == log.Voter {
			voters = append(voters, m)
		} else if ready(s, m, now) {
			learners = append(learners, m)
		}
	}
	change := func(m log.MemberStatus, to log.Role) {
		m.Role = to
		changes = append(changes, m.Member)
	}
	learners = slices.DeleteFunc(learners, func(m log.MemberStatus) bool {
		old := slices.IndexFunc(voters, func(v log.MemberStatus) bool { return v.Name == m.Name && v.ID != s.ID })
		if old < 0 {
			return false
		}
		change(voters[old], log.Gone)
		change(m, log.Voter)
		voters[old] = m
		return true
	})
	slices.SortFunc(learners, func(a, b log.MemberStatus) int { return cmp.Compare(a.Name, b.Name) })
	if at := ghost(s, voters, now); at >= 0 && len(learners) > 0 {
		change(voters[at], log.Gone)
		change(learners[0], log.Voter)
		voters[at] = learners[0]
		learners = learners[1:]
	}
	size := Voters(len(voters) + len(learners))
	for _, m := range learners[:max(size-len(voters), 0)] {
		change(m, log.Voter)
	}
	// What is left of a former life that did not vote.
	for _, m := range s.Members {
		successor := func(x log.MemberStatus) bool { return x.Name == m.Name && x.ID != m.ID && ready(s, x, now) }
		if m.Role == log.Learner && now.Sub(m.Heard) >= silentAfter && slices.ContainsFunc(s.Members, successor) {
			change(m, log.Gone)
		}
	}
	return changes
}

// planAlike swaps a voter and a learner, so that a group gets the voters of a model group. If four nodes start together,
// each log promotes the two that it has served first. It plans nothing unless this node leads both groups, and both
// have the same members, all of them complete.
func planAlike(s, model *log.Status, now time.Time) []log.Member {
	if model.Leader != model.ID || len(model.Members) != len(s.Members) {
		return nil
	}
	var demoted, promoted []log.Member
	for _, m := range s.Members {
		at := slices.IndexFunc(model.Members, func(x log.MemberStatus) bool { return x.ID == m.ID })
		if at < 0 || !ready(s, m, now) {
			return nil
		}
		if model.Members[at].Role == m.Role {
			continue
		}
		m.Role = model.Members[at].Role
		if m.Role == log.Voter {
			promoted = append(promoted, m.Member)
		} else {
			demoted = append(demoted, m.Member)
		}
	}
	if len(promoted) == 0 || len(demoted) == 0 {
		return nil
	}
	return []log.Member{demoted[0], promoted[0]}
}

// ghost returns the place of a silent voter whose name a complete voter has too, or -1. An earlier release let a member's
// folder start under a dead member's name, and nobody comes to take that one's place.
func ghost(s *log.Status, voters []log.MemberStatus, now time.Time) int {
	return slices.IndexFunc(voters, func(m log.MemberStatus) bool {
		namesake := func(x log.MemberStatus) bool { return x.Name == m.Name && x.ID != m.ID && ready(s, x, now) }
		return m.Role == log.Voter && m.ID != s.ID && now.Sub(m.Heard) >= silentAfter && slices.ContainsFunc(voters, namesake)
	})
}

// planWithout returns the changes with which a node leaves a group for good. Where it
// leaves an even number of voters, a learner follows it, or one less votes: a silent one,
// if there is any. With KeepVoters all go on voting.
func planWithout(s log.Status, q removal, now time.Time) ([]log.Member, error) {
	var gone []log.Member
	var rest []log.MemberStatus
	for _, m := range s.Members {
		if m.Name == q.Name {
			m.Role = log.Gone
			gone = append(gone, m.Member)
		} else {
			rest = append(rest, m)
		}
	}
	if len(gone) == 0 {
		return nil, nil
	}
	s.Members = rest
	next := plan(&s, now)
	var voters []log.MemberStatus
	for _, m := range rest {
		if m.Role == log.Voter {
			voters = append(voters, m)
		}
	}
	if len(voters) == 0 {
		return nil, errLast
	}
	if len(voters)%2 == 0 && !q.KeepVoters && !slices.ContainsFunc(next, func(m log.Member) bool { return m.Role == log.Voter }) {
		silent := slices.MinFunc(voters, func(a, b log.MemberStatus) int {
			if a.ID == s.ID || b.ID == s.ID { // the leader is there
				return cmp.Compare(b2i(a.ID == s.ID), b2i(b.ID == s.ID))
			}
			if (now.Sub(a.Heard) < silentAfter) == (now.Sub(b.Heard) < silentAfter) {
				return cmp.Compare(b.Name, a.Name) // Both logs have to choose the same node.
			}
			return a.Heard.Compare(b.Heard)
		})
		silent.Role = log.Learner
		next = append(next, silent.Member)
	}
	return append(gone, next...), nil
}
