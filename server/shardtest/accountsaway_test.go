package shardtest

import (
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/gap"
)

// loseShard1 kills the first shard, also amid a move, until the others go on without it.
func (s *story) loseShard1() {
	s.keepTwoShards()
	s.pass(time.Second) // All replicas have all writes.
	first := s.nodesOf(placement.First)
	s.mayOpen(gap.Shard)
	s.kill(first...)
	s.pass(15 * time.Second)
	s.writeAt(s.serving()...)
	for _, i := range s.witnesses() {
		if m := s.member(i); m != nil && m.Shards().FirstAway() {
			s.reached["read: while shard 1 is away"]++
		}
		_, _ = s.readAll(i, "", "&partial=allow") // It judges the answers that come.
		s.endIfWrong(i)
	}
	s.start(first...)
	s.awaitReady(first...)
	s.pass(5 * time.Second)
	s.settle(func() { s.pass(time.Second) })
	s.audit("after the return of shard 1")
}
