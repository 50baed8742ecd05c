package log

import (
	"errors"
	"testing"
	"time"

	"github.com/varve-db/varve/kv"
)

// startCopy starts a member whose store is in doubt.
func (s *stepped) startCopy(id uint64, words string) *Group {
	g := s.start(id, words)
	for _, want := range []bool{false, true} { // The first step makes the store this member's.
		if marked, err := MarkDoubt(g.log.store, id, -5); marked != want || err != nil {
			s.Fatalf("marked: %t, %v", marked, err)
		}
		s.run(tick)
	}
	return s.restart(id)
}

func TestCopyLeavesTheElectionToOthers(t *testing.T) {
	s := &stepped{T: t}
	g := s.startCopy(1, "2")
	s.run(time.Minute) // Alone, it uses up none of its time.
	s.start(2, "2")
	s.run(3 * time.Second)
	whole := s.start(3, "2 2confirmed")
	s.run(6 * time.Second)
	if leader, _ := g.Leader(); leader != 3 || !g.Doubt().Voted.IsZero() || whole.Diverged() != "" {
		t.Errorf("the leader is %d, the doubt %+v, the difference %q", leader, g.Doubt(), whole.Diverged())
	}
}

func TestCopyThatIsNeededRecordsItsVote(t *testing.T) {
	s := &stepped{T: t}
	g := s.startCopy(1, "2")
	var reported Doubt
	g.OnVote(nil, func(d Doubt) { reported = d })
	s.start(2, "2")
	s.run(3 * abstainFor)
	if leader, _ := g.Leader(); leader == 0 {
		t.Fatal("nobody leads")
	}
	_, err := MarkDoubt(g.log.store, 1, 9)
	s.must(err)
	if g = s.restart(1); *g.Doubt() != reported || reported.Since != -5 || reported.Voted.IsZero() {
		t.Errorf("after a second copy the doubt is %+v", g.Doubt())
	}
	s.must(g.Trust())
	if d := s.restart(1).Doubt(); d != nil {
		t.Errorf("the doubt is back: %+v", d)
	}
}

func TestMemberThatForgotVotesInNoGroup(t *testing.T) {
	s := &stepped{T: t}
	s.start(3, "2")
	s.must(s.elect("2").raw.Propose([]byte("confirmed")))
	s.run(time.Second)
	older := s.start(3, "2")
	s.run(time.Second)
	if err := older.Status().Err; !errors.Is(err, ErrForgotten) {
		t.Fatalf("the older store goes on: %v", err)
	}
	for _, g := range s.groups[2:] {
		var b kv.Batch
		s.must(errors.Join(Found(&b, 2, 1, Member{ID: 1}, Member{ID: 2}, Member{ID: 3}), g.log.store.Apply(&b, kv.Sync)))
		_, err := g.host.Group(2, idleMachine{})
		s.must(err)
	}
	s.run(3 * abstainFor)
	if vote := older.host.group(2).state.vote; vote != 0 {
		t.Errorf("it has voted for %d in its other group", vote)
	}
}

func TestDamagedChecksumAndDoubtStopNoMember(t *testing.T) {
	s := &stepped{T: t}
	leader := s.elect("2 2a")
	for _, row := range []byte{rowChain, rowDoubt} {
		s.must(kv.Put(s.groups[2].log.store, groupKey(1, row), []byte{rowVersion, 7}, kv.Sync))
	}
	g, reported := s.restart(2), false
	g.OnVote(nil, func(Doubt) { reported = true })
	s.run(2 * time.Second)
	if !reported || g.Diverged() != "" || g.round.chain.link != leader.round.chain.link {
		t.Errorf("a vote is reported: %t; the checksum is %+v; %s", reported, g.round.chain.link, g.Diverged())
	}
}

func TestVoteOfACopyStaysOpenUntilEachMemberClosesIt(t *testing.T) {
	s := &stepped{T: t}
	voter, leader := s.startCopy(1, "2"), s.start(2, "2 2newer")
	for !leader.settled() {
		s.run(tick)
	}
	vote := *voter.Doubt()
	s.must(voter.Trust())
	leader.CloseVotes(leader.OpenVotes()) // So it passes nothing on.
	s.start(3, "2")
	s.run(3 * tick)
	voter.CloseVotes(voter.OpenVotes())
	s.run(time.Minute)
	third, reported := s.restart(3), Doubt{}
	third.OnVote(nil, func(d Doubt) { reported = d })
	if reported != vote || leader.OpenVotes() != nil || OpenSince(third.log.store, 1) != vote.Since {
		t.Fatalf("of the vote %+v the third member reports %+v, and the leader %+v", vote, reported, leader.OpenVotes())
	}
	third.CloseVotes(third.OpenVotes())
	s.run(tick)
	if d := s.restart(3).OpenVotes(); d != nil {
		t.Errorf("the open votes are %+v", d)
	}
}
