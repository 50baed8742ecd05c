package log_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

const (
	hopTime  = 100 * time.Microsecond
	syncTime = 300 * time.Microsecond
	// commitTime is what an entry takes if nothing holds it.
	commitTime = 2*hopTime + syncTime
)

// timedNode is a host on virtual time, whose frames and fsyncs take a while and are counted.
type timedNode struct {
	kv.Store
	kv.NoDisk
	id      uint64
	host    *log.Host
	group   *log.Group
	machine list

	cut            atomic.Bool
	wakes          atomic.Int64 // Until this Unix nanosecond the node is suspended.
	slowBy         atomic.Int64 // nanoseconds of each fsync
	fsyncs, frames atomic.Int64
	sent           atomic.Int64 // bytes
	looks          atomic.Int64 // at the disk, one in each cycle with a tick
	askedForVotes  atomic.Pointer[time.Time]
}

func (n *timedNode) Apply(b *kv.Batch, d kv.Durability) error {
	if d == kv.Sync {
		n.fsyncs.Add(1)
		time.Sleep(syncTime + time.Duration(n.slowBy.Load()))
	}
	return n.Store.Apply(b, d)
}

func (n *timedNode) Disk() kv.Disk { return n }

func (n *timedNode) Room() kv.Room {
	n.looks.Add(1)
	n.awaitWaking()
	return kv.Plenty
}

type timedCluster struct {
	t      *testing.T
	nodes  []*timedNode
	leader *timedNode
}

type letter struct {
	from  uint64
	due   time.Time
	frame []byte
}

// onVirtualTime runs f on a cluster that has a leader.
func onVirtualTime(t *testing.T, voters int, f func(c *timedCluster)) {
	bubble.Test(t, func(t *testing.T) {
		c := &timedCluster{t: t}
		var members []log.Member
		var mail []chan letter
		for i := range voters {
			members = append(members, log.Member{ID: uint64(i + 1)})
			mail = append(mail, make(chan letter, 1<<12))
		}
		for _, m := range members {
			c.open(m.ID, members, mail)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		for i, n := range c.nodes {
			running.Go(func() { n.receive(ctx, mail[i]) })
			running.Go(func() { c.check(errors.Join(n.host.Run(ctx), n.host.Close())) })
		}
		defer running.Wait()
		defer cancel()
		c.awaitLeader()
		time.Sleep(time.Second)
		f(c)
	})
}

func (c *timedCluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Error(err)
	}
}

func (c *timedCluster) open(id uint64, members []log.Member, mail []chan letter) {
	n := &timedNode{Store: memkv.New(memkv.Options{}), id: id}
	var b kv.Batch
	c.check(errors.Join(log.Found(&b, 1, 0, members...), n.Apply(&b, kv.Sync)))
	send := func(to uint64, frame []byte) {
		n.sent.Add(int64(len(frame)))
		if log.AsksForVotes(frame) {
			n.askedForVotes.CompareAndSwap(nil, new(time.Now()))
		}
		if !n.cut.Load() {
			mail[to-1] <- letter{id, time.Now().Add(hopTime), frame}
		}
	}
	var err error
	n.host, err = log.Open(log.Options{ID: id, Store: n, Send: send})
	c.check(err)
	n.group, err = n.host.Group(1, &n.machine)
	c.check(err)
	c.nodes = append(c.nodes, n)
}

func (n *timedNode) receive(ctx context.Context, mail <-chan letter) {
	for {
		select {
		case <-ctx.Done():
			return
		case l := <-mail:
			time.Sleep(time.Until(l.due))
			n.awaitWaking()
			if !n.cut.Load() {
				n.frames.Add(1)
				n.host.Receive(l.from, l.frame)
			}
		}
	}
}

// awaitLeader waits until a node that is not cut off leads.
func (c *timedCluster) awaitLeader() {
	for range 10_000 {
		for _, n := range c.nodes {
			if id, _ := n.group.Leader(); id == n.id && !n.cut.Load() {
				c.leader = n
				return
			}
		}
		time.Sleep(time.Millisecond)
	}
	c.t.Fatal("nobody leads")
}

// write adds entries one after the other, and returns how long each took, the longest first.
func (c *timedCluster) write(count int) (took []time.Duration) {
	for i := range count {
		began := time.Now()
		_, err := c.leader.group.Propose(c.t.Context(), fmt.Append(nil, i), nil)
		c.check(err)
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	slices.Reverse(took)
	return took
}

// followers returns the other nodes, those with the most entries first.
func (c *timedCluster) followers() []*timedNode {
	others := slices.DeleteFunc(slices.Clone(c.nodes), func(n *timedNode) bool { return n == c.leader })
	slices.SortFunc(others, func(a, b *timedNode) int { return int(b.group.Status().Last) - int(a.group.Status().Last) })
	return others
}

// loaded writes until the leader holds entries back, and returns the two followers.
func (c *timedCluster) loaded() (second, third *timedNode) {
	c.leader.group.AllowLag()
	c.write(30)
	others := c.followers()
	if others[1].group.Status().Last+10 > others[0].group.Status().Last {
		c.t.Fatal("no entries are held back")
	}
	return others[0], others[1]
}

func (c *timedCluster) wantAllApplied(nodes ...*timedNode) {
	c.t.Helper()
	want := c.leader.machine.data()
	for _, n := range nodes {
		if got := n.machine.data(); !slices.Equal(got, want) {
			c.t.Errorf("node %d has applied %d entries, the leader %d", n.id, len(got), len(want))
		}
	}
}

func TestVotersBeyondTheMajorityGetBatches(t *testing.T) {
	const entries = 500
	for _, voters := range []int{3, 5} {
		onVirtualTime(t, voters, func(c *timedCluster) {
			c.leader.group.AllowLag()
			if took := c.write(entries); took[0] > commitTime {
				c.t.Errorf("an entry took %v, want %v", took[0], commitTime)
			}
			var fsyncs, frames int64
			for _, n := range c.followers() {
				fsyncs += n.fsyncs.Load()
				frames += n.frames.Load()
			}
			if limit := int64(voters / 2 * entries * 12 / 10); fsyncs > limit || frames > limit {
				c.t.Errorf("the followers of %d voters had %d fsyncs and %d frames, the limit is %d", voters, fsyncs, frames, limit)
			}
			time.Sleep(55 * time.Millisecond)
			c.wantAllApplied(c.nodes...)
		})
	}
}

func TestWatchedFollowersStayWithin10ms(t *testing.T) {
	onVirtualTime(t, 3, func(c *timedCluster) {
		const lagMax = int(10*time.Millisecond/commitTime) + 3
		most := 0
		for range 200 {
			c.write(1)
			for _, n := range c.nodes {
				most = max(most, len(c.leader.machine.data())-len(n.machine.data()))
			}
		}
		if most > lagMax || most < lagMax/2 {
			c.t.Errorf("a follower lacked %d entries, want nearly %d", most, lagMax)
		}
	})
}

func TestRareEntriesReachAllAtOnce(t *testing.T) {
	onVirtualTime(t, 3, func(c *timedCluster) {
		for range 20 {
			c.write(1)
			time.Sleep(2 * hopTime)
			c.wantAllApplied(c.nodes...)
			time.Sleep(20 * time.Millisecond)
		}
	})
}

func TestLostFollowerDelaysOneEntry(t *testing.T) {
	onVirtualTime(t, 3, func(c *timedCluster) {
		second, _ := c.loaded()
		second.cut.Store(true)
		if took := c.write(1000); took[0] > 10*time.Millisecond+commitTime || took[1] > commitTime {
			c.t.Errorf("the slowest entries took %v", took[:3])
		}
		second.cut.Store(false)
		time.Sleep(time.Second)
		c.wantAllApplied(c.nodes...)
	})
}

func TestSlowFollowerLosesItsPlace(t *testing.T) {
	onVirtualTime(t, 3, func(c *timedCluster) {
		second, _ := c.loaded()
		second.slowBy.Store(int64(3 * time.Millisecond))
		c.write(50)
		if took := c.write(300); took[0] > commitTime {
			c.t.Errorf("the slowest entries took %v", took[:3])
		}
	})
}

func TestBarrierDoesNotWaitForABatch(t *testing.T) {
	for place := range 2 {
		onVirtualTime(t, 3, func(c *timedCluster) {
			c.loaded()
			reader := c.followers()[place]
			began := time.Now()
			c.check(reader.group.Barrier(c.t.Context()))
			if took := time.Since(began); took > 2*commitTime {
				c.t.Errorf("the barrier of follower %d took %v", place+1, took)
			}
			c.wantAllApplied(reader)
		})
	}
}

func TestHandOverDoesNotWaitForABatch(t *testing.T) {
	onVirtualTime(t, 3, func(c *timedCluster) {
		_, third := c.loaded()
		c.leader.group.Transfer(third.id)
		time.Sleep(5 * time.Millisecond)
		if id, _ := third.group.Leader(); id != third.id {
			c.t.Errorf("node %d leads, want %d", id, third.id)
		}
	})
}

// The follower that lacks a batch cannot win. Its timeout has to start the other one's election.
func TestFailoverBeginsAtTheFirstTimeout(t *testing.T) {
	for seen, tries := 0, 0; seen < 3; tries++ {
		if tries == 100 {
			t.Fatal("the third node never was the first to ask for votes")
		}
		onVirtualTime(t, 3, func(c *timedCluster) {
			second, third := c.loaded()
			second.askedForVotes.Store(nil)
			third.askedForVotes.Store(nil)
			c.leader.cut.Store(true)
			c.awaitLeader()
			asked := third.askedForVotes.Load()
			if asked == nil || second.askedForVotes.Load().Before(*asked) {
				return
			}
			seen++
			if took := time.Since(*asked); took > 10*time.Millisecond {
				c.t.Errorf("node %d leads %v after the first timeout", c.leader.id, took)
			}
		})
	}
}

func TestManyWritersShareARound(t *testing.T) {
	const writers, entries = 16, 50
	onVirtualTime(t, 3, func(c *timedCluster) {
		before := c.leader.fsyncs.Load()
		var all sync.WaitGroup
		for i := range writers {
			all.Go(func() {
				for range entries {
					time.Sleep(time.Duration(i+1) * 30 * time.Microsecond) // the way to the client and back
					if took := c.write(1); took[0] > 2*time.Millisecond+commitTime {
						c.t.Errorf("an entry took %v", took[0])
					}
				}
			})
		}
		all.Wait()
		if rounds := c.leader.fsyncs.Load() - before; rounds > entries*12/10 {
			c.t.Errorf("%d writers of %d entries each took %d rounds", writers, entries, rounds)
		}
		if took := c.write(10); took[1] > commitTime {
			c.t.Errorf("the entries of the last writer took %v", took)
		}
	})
}

//test:unraced
func TestSimulationWithBatches(t *testing.T) {
	more := func(c *trial) {
		if l := c.leader(0); l != nil && len(c.asked) <= 30 {
			c.propose(l, time.Second)
		}
	}
	for seed := range uint64(seeds(t, 4)) {
		o := run(t, trialOptions{seed: seed, voters: 3 + int(seed%2)*2, length: stormTime, tune: log.HoldLonger, more: more})
		for _, p := range o.problems {
			t.Errorf("seed %d: %s", seed, p)
		}
	}
}
