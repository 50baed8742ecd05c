package log_test

import (
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/log"
)

func TestABurstOfHeartbeatResponsesSendsTheBacklogOnce(t *testing.T) {
	const entryBytes, responses = 100 << 10, 200
	onVirtualTime(t, 3, func(c *timedCluster) {
		absent := c.leader
		absent.cut.Store(true)
		c.awaitLeader()
		leader := c.leader
		_, err := leader.group.Propose(c.t.Context(), make([]byte, entryBytes), nil)
		c.check(err)
		_, term := leader.group.Leader()
		frame, err := log.HeartbeatResponse(1, absent.id, leader.id, term)
		c.check(err)

		// The responses come while the leader waits for its disk.
		leader.slowBy.Store(int64(10 * time.Millisecond))
		var writing sync.WaitGroup
		writing.Go(func() { c.write(1) })
		time.Sleep(time.Millisecond)
		before := leader.sent.Load()
		for range responses {
			leader.host.Receive(absent.id, frame)
		}
		writing.Wait()
		time.Sleep(50 * time.Millisecond)
		if sent := leader.sent.Load() - before; sent < entryBytes || sent > 2*entryBytes {
			t.Errorf("the leader sent %d bytes for a backlog of %d", sent, entryBytes)
		}
	})
}

func TestTicksGoOnWhileEachRoundHasWork(t *testing.T) {
	onVirtualTime(t, 3, func(c *timedCluster) {
		for _, n := range c.nodes {
			n.slowBy.Store(int64(20 * time.Millisecond))
		}
		before := c.leader.looks.Load()
		var writing sync.WaitGroup
		for range 400 {
			writing.Go(func() { c.write(1) })
			time.Sleep(5 * time.Millisecond)
		}
		if ticks := c.leader.looks.Load() - before; ticks < 18 {
			t.Errorf("the leader had %d ticks in 2 s, want 20", ticks)
		}
		writing.Wait()
	})
}
