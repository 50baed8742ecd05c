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
	g.OnVote(func(d Doubt) { reported = d })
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
	g.OnVote(func(Doubt) { reported = true })
	s.run(2 * time.Second)
	if !reported || g.Diverged() != "" || g.round.chain.link != leader.round.chain.link {
		t.Errorf("a vote is reported: %t; the checksum is %+v; %s", reported, g.round.chain.link, g.Diverged())
	}
}

func TestOthersHearOfACopysVoteBeforeTheyRead(t *testing.T) {
	s := &stepped{T: t}
	voter, leader := s.startCopy(1, "2"), s.start(2, "2 2newer")
	var reported []Doubt
	leader.OnVote(func(d Doubt) { reported = append(reported, d) })
	for !leader.settled() {
		s.run(tick)
	}
	third := s.start(3, "2")
	third.OnVote(func(d Doubt) { reported = append(reported, d) })
	for range 2 {
		third.readers.asking = append(third.readers.asking, &reader{done: make(chan error, 1)})
		s.run(time.Second)
	}
	if d := *voter.Doubt(); len(reported) != 2 || reported[0] != d || reported[1] != d || !third.VotedInDoubt().Equal(d.Voted) {
		t.Errorf("the others have reported %+v of %+v", reported, d)
	}
	later := leader.host.options.Now().Add(passOnFor)
	leader.host.options.Now = func() time.Time { return later }
	third.readers.asking = append(third.readers.asking, &reader{done: make(chan error, 1)})
	s.run(tick)
	if at := third.VotedInDoubt(); !at.IsZero() || !leader.VotedInDoubt().IsZero() {
		t.Errorf("the vote of %v is still passed on", at)
	}
}
