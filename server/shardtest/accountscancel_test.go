package shardtest

import (
	"net/http"
	"time"

	"github.com/varve-db/varve/cluster/placement"
)

// cancelMoves stops whatever is under way.
func (s *story) cancelMoves() {
	s.insistOn(http.MethodPost, commands+"cancel", "")
	s.follow()
}

func (s *story) cancelADrain() {
	s.drainOne()
	s.writeAt(1)
	s.pass(oneOf(s.random, 0, 200*time.Millisecond, time.Second, 3*time.Second))
	s.cancelMoves()
}

// dedicateShard1 gives it a share again if it is dedicated.
func (s *story) dedicateShard1() {
	if s.follow(); s.dedicated() {
		s.insistOn(http.MethodPost, commands+"cancel?shard=1", "")
		return
	}
	for len(s.known.Sharers()) < 3 {
		s.growByOne()
	}
	s.insistOn(http.MethodPost, commands+"drain?shard=1", "")
}

func (s *story) dedicated() bool { return s.known.Shard(placement.First).Dedicated }

// staying returns the sharers, and shard 1 in any case.
func (s *story) staying() []placement.Number {
	if s.dedicated() {
		return append([]placement.Number{placement.First}, s.known.Sharers()...)
	}
	return s.known.Sharers()
}
