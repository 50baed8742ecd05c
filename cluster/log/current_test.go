package log_test

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"
)

func TestCurrentIsRecentWithoutBarriers(t *testing.T) {
	onVirtualTime(t, 3, func(c *timedCluster) {
		time.Sleep(2 * time.Second)
		for i := range 40 {
			if i >= 20 {
				c.write(3)
			}
			time.Sleep(330 * time.Millisecond)
			for _, n := range c.nodes {
				if age := time.Since(n.group.Current()); age > 2500*time.Millisecond {
					c.t.Fatalf("after %d steps node %d takes its data for %v old", i, n.id, age)
				}
			}
		}
	})
}

// TestCurrentIsNeverTooNew cuts nodes off and slows their disks, so that they hear the others and lack entries.
func TestCurrentIsNeverTooNew(t *testing.T) {
	type ack struct {
		at    time.Time
		index uint64
	}
	onVirtualTime(t, 5, func(c *timedCluster) {
		random := rand.New(rand.NewPCG(1, 2))
		var acks []ack
		for step := range 400 {
			if n := c.nodes[random.IntN(len(c.nodes))]; step%8 == 0 {
				n.cut.Store(random.IntN(4) == 0)
				n.slowBy.Store(int64(random.IntN(3)/2) * int64(2*time.Second))
			}
			for _, n := range c.nodes {
				ctx, cancel := context.WithTimeout(c.t.Context(), 100*time.Millisecond)
				if _, err := n.group.Propose(ctx, []byte("entry"), nil); err == nil {
					acks = append(acks, ack{time.Now(), n.group.Status().Applied})
				}
				cancel()
			}
			time.Sleep(150 * time.Millisecond)
			for _, n := range c.nodes {
				current, applied := n.group.Current(), n.group.Status().Applied
				for _, a := range acks {
					if a.at.Before(current) && a.index > applied {
						c.t.Fatalf("node %d lacks entry %d of %v, and takes its data for current at %v", n.id, a.index, a.at, current)
					}
				}
			}
		}
		if len(acks) < 100 {
			c.t.Errorf("only %d entries were acknowledged", len(acks))
		}
	})
}
