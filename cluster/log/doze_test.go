package log_test

import (
	"testing"
	"time"
)

func TestIdleHostsWakeOnlyForHeartbeats(t *testing.T) {
	onVirtualTime(t, 3, func(c *timedCluster) {
		time.Sleep(2 * time.Second)
		_, term := c.leader.group.Leader()
		for _, n := range c.nodes {
			n.looks.Store(0)
		}
		time.Sleep(time.Minute)
		for _, n := range c.nodes {
			if looks := n.looks.Load(); looks > 60*5+1 || looks < 60*5-1 {
				c.t.Errorf("node %d woke %d times for ticks in a minute", n.id, looks)
			}
			if id, now := n.group.Leader(); id != c.leader.id || now != term {
				c.t.Errorf("node %d sees leader %d in term %d, want %d in %d", n.id, id, now, c.leader.id, term)
			}
		}
		if took := c.write(1); took[0] > commitTime {
			c.t.Errorf("the first entry took %v", took[0])
		}
	})
}

func TestIdleFollowersTimeOutAsBefore(t *testing.T) {
	for range 20 {
		onVirtualTime(t, 3, func(c *timedCluster) {
			time.Sleep(3 * time.Second)
			follower := c.followers()[0]
			for frames := follower.frames.Load(); follower.frames.Load() == frames; {
				time.Sleep(time.Millisecond)
			}
			follower.cut.Store(true)
			follower.askedForVotes.Store(nil)
			heard := time.Now()
			time.Sleep(3 * time.Second)
			asked := follower.askedForVotes.Load()
			if asked == nil {
				c.t.Fatal("the follower does not ask for votes")
			}
			if waited := asked.Sub(heard); waited < 890*time.Millisecond || waited > 1900*time.Millisecond {
				c.t.Errorf("the follower asked for votes after %v", waited)
			}
		})
	}
}

func TestIdleLeaderHandsOverWithinTwoTicks(t *testing.T) {
	for phase := range 4 {
		onVirtualTime(t, 3, func(c *timedCluster) {
			time.Sleep(3*time.Second + time.Duration(phase)*50*time.Millisecond)
			c.leader.host.Leave()
			time.Sleep(205 * time.Millisecond)
			if id, _ := c.leader.group.Leader(); id == c.leader.id {
				c.t.Error("it still leads")
			}
		})
	}
}
