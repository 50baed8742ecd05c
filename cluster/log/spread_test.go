package log_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/kv"
)

// flushing is a store whose flushes lag behind when the test says so.
type flushing struct {
	filling
	lags *atomic.Bool
}

func (s flushing) Disk() kv.Disk { return laggingDisk{s.filling.Disk(), s.lags} }

type laggingDisk struct {
	kv.Disk
	lags *atomic.Bool
}

func (d laggingDisk) Backlogged() bool { return d.lags.Load() }

// waitForMembers returns how long the leader waits for its members to have all entries.
func (c *trial) waitForMembers(meanwhile func(waited time.Duration)) time.Duration {
	group, began := c.leader(0).groups[0], c.Age()
	var returned atomic.Bool
	go func() {
		group.WaitForMembers(group.Status().Last)
		returned.Store(true)
	}()
	for !returned.Load() {
		meanwhile(c.Age() - began)
		c.Step()
	}
	return c.Age() - began
}

func TestWaitForMembers(t *testing.T) {
	const soon, busyFor = 300 * time.Millisecond, 600 * time.Millisecond
	var lags [4]atomic.Bool
	calm(t, func(o *log.Options) { o.Store = flushing{o.Store.(filling), &lags[o.ID]} }, func(t *testing.T, c *trial) {
		c.write(t, 3, 10)
		if waited := c.waitForMembers(func(time.Duration) {}); waited > soon {
			t.Errorf("waited %v for members that keep up", waited)
		}
		for _, id := range c.Nodes() {
			lags[id].Store(true)
			c.pass(soon)
			c.write(t, 1, 10) // other writers go on
			waited := c.waitForMembers(func(waited time.Duration) { lags[id].Store(waited < busyFor) })
			if waited < busyFor || waited > busyFor+soon {
				t.Errorf("waited %v for node %d, which was busy for %v", waited, id, busyFor)
			}
		}
		c.PowerOff(c.follower(), time.Minute)
		c.write(t, 1, 10)
		if waited := c.waitForMembers(func(time.Duration) {}); waited < time.Second || waited > time.Second+soon {
			t.Errorf("waited %v for a member that lacks an entry, want a second", waited)
		}
		c.pass(2 * time.Second)
		if waited := c.waitForMembers(func(time.Duration) {}); waited > soon {
			t.Errorf("waited %v for a member that is away", waited)
		}
	})
}

func TestEntriesLeaveMemoryOnceAllHaveThem(t *testing.T) {
	const entryBytes, keptMax = 512 << 10, 2 << 20
	calm(t, nil, func(t *testing.T, c *trial) {
		away := c.follower()
		c.PowerOff(away, 15*time.Second)
		c.pass(3 * time.Second)
		c.write(t, 8, entryBytes)
		if kept := c.leader(0).groups[0].BytesInMemory(); kept > keptMax+entryBytes {
			t.Errorf("the leader keeps %d bytes for a member that is away", kept)
		}
		c.pass(20 * time.Second)
		for _, id := range c.Nodes() {
			r := c.replica(id)
			if kept := r.groups[0].BytesInMemory(); kept > keptMax || !r.ledger.knows(c.acked) {
				t.Errorf("node %d keeps %d bytes, or lacks entries: %+v", id, kept, r.groups[0].Status())
			}
		}
	})
}

// TestFullMemberTakesNoMoreThanItFlushes keeps entries from piling up that would need more space
// than is left.
func TestFullMemberTakesNoMoreThanItFlushes(t *testing.T) {
	var lags [4]atomic.Bool
	calm(t, func(o *log.Options) { o.Store = flushing{o.Store.(filling), &lags[o.ID]} }, func(t *testing.T, c *trial) {
		full := c.follower()
		c.disks[full].Store(diskFull)
		lags[full].Store(true)
		c.pass(time.Second)
		c.write(t, 1, 200<<10)
		if c.pass(2 * time.Second); c.replica(full).ledger.knows(c.acked) {
			t.Error("it has taken a large entry while its flushes lag")
		}
		lags[full].Store(false)
		if c.pass(2 * time.Second); !c.replica(full).ledger.knows(c.acked) {
			t.Error("it has not caught up")
		}
	})
}
