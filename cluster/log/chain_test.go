package log

import (
	"testing"
	"time"

	"github.com/varve-db/varve/kv"
)

// stepped is three members that a test steps by itself.
type stepped struct {
	*testing.T
	groups [4]*Group // by id; nil: down
	now    time.Time
}

func (s *stepped) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *stepped) start(id uint64, words string) *Group {
	s.groups[id] = openWithLog(s.T, id, words, func(to uint64, frame []byte) {
		if to < uint64(len(s.groups)) && s.groups[to] != nil {
			s.groups[to].host.Receive(id, frame)
		}
	})
	return s.groups[id]
}

func (s *stepped) restart(id uint64) *Group {
	old := s.groups[id].host
	s.must(old.Close())
	host, err := Open(old.options)
	s.must(err)
	s.Cleanup(func() { _ = host.Close() })
	s.groups[id], err = host.Group(1, idleMachine{})
	s.must(err)
	return s.groups[id]
}

func (s *stepped) run(d time.Duration) {
	if s.now.IsZero() {
		s.now = time.Unix(1, 0)
	}
	for range d / (tick / 4) {
		s.now = s.now.Add(tick / 4)
		for _, g := range s.groups {
			if g != nil {
				s.must(g.host.Step(s.now))
			}
		}
	}
}

// elect starts members 1 and 2, and has member 1 lead.
func (s *stepped) elect(words string) *Group {
	s.start(2, words)
	s.must(s.start(1, words).raw.Campaign())
	s.run(time.Second)
	return s.groups[1]
}

func TestDifferenceBeforeEqualEntries(t *testing.T) {
	for own, agrees := range map[string]bool{"2 3 3a 3y": false, "2 3 3a 3y 4 4z": false, "2 3 3x 3y": true} {
		s := &stepped{T: t}
		leader := s.elect("2 3 3x 3y 4 4z")
		returned := s.start(3, own)
		s.run(time.Second / 2)
		if (returned.Diverged() == "") != agrees || leader.Diverged()+s.groups[2].Diverged() != "" {
			t.Errorf("with %q the difference is %q, and at the leader %q", own, returned.Diverged(), leader.Diverged())
		}
	}
}

func TestChecksumOutlastsRestarts(t *testing.T) {
	s := &stepped{T: t}
	leader := s.elect("2 2a 3 3b")
	g := s.start(3, "2")
	s.run(time.Second)
	write := func() {
		for range 3 {
			s.must(leader.raw.Propose([]byte("x")))
			s.run(tick)
		}
	}
	equal := func(when string, wait time.Duration) {
		t.Helper()
		g = s.restart(3)
		s.must(g.host.Step(s.now))
		if s.run(wait); g.round.chain.link != leader.round.chain.link || g.Diverged() != "" {
			t.Fatalf("%s: %+v, want %+v; %s", when, g.round.chain.link, leader.round.chain.link, g.Diverged())
		}
	}
	write()
	equal("with a row that lags", 0)

	for g.Status().Applied < g.log.last {
		time.Sleep(time.Millisecond)
	}
	g.Release(g.log.last)
	s.run(3 * time.Second)
	if g.Status().First <= 2 {
		t.Fatal("the log is not cut")
	}
	equal("after a cut", 0)

	// Release 0.3.0 has cut the log, and left the row as it was.
	s.must(kv.Put(g.log.store, groupKey(1, rowChain), appendNumbers(nil, 1, 1, 0), kv.Sync))
	equal("after a downgrade", 2*time.Second)
	write()
	equal("with the leader's origin", 0)
}

func TestChecksumOfAFormerLeaderProvesNothing(t *testing.T) {
	s := &stepped{T: t}
	g := s.elect("2 2a")
	g.awaitChain(leaderLink{link{1, g.state.taken, 7}, 2})
	if reason := g.Diverged(); reason != "" {
		t.Error(reason)
	}
}
