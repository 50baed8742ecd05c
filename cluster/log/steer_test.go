package log_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// tunedDisk takes a chosen time for each sync, and can be full.
type tunedDisk struct {
	kv.Store
	kv.NoDisk
	sync atomic.Int64
	full atomic.Bool
}

func (d *tunedDisk) Apply(b *kv.Batch, durability kv.Durability) error {
	if durability == kv.Sync {
		time.Sleep(time.Duration(d.sync.Load()))
	}
	return d.Store.Apply(b, durability)
}

func (d *tunedDisk) Disk() kv.Disk { return d }

func (d *tunedDisk) Room() kv.Room {
	if d.full.Load() {
		return kv.Reserved
	}
	return kv.Plenty
}

// steered is a node with two groups, of which the first follows the second.
type steered struct {
	host   *log.Host
	groups [2]*log.Group
	views  [2]*lead.Source
	disk   tunedDisk
	cut    [4]atomic.Bool // from this node to another
	old    atomic.Bool    // it sends no reports
}

// foundTwo adds two groups of three voters to a store.
func foundTwo(store kv.Store) error {
	var members []log.Member
	for id := uint64(1); id <= 3; id++ {
		members = append(members, log.Member{ID: id, Name: fmt.Sprint("node", id), Address: fmt.Sprint(id)})
	}
	var b kv.Batch
	return errors.Join(log.Found(&b, 1, 0, members...), log.Found(&b, 2, 0, members...), store.Apply(&b, kv.Sync))
}

func (n *steered) open(o log.Options) (err error) {
	if n.host, err = log.Open(o); err != nil {
		return err
	}
	for i := range n.groups {
		g, err := n.host.Group(uint16(i+1), &list{forget: true})
		if err != nil {
			return err
		}
		n.groups[i] = g
		n.views[i] = lead.NewSource(func(address string) bool { return g.Silence(address) > 1500*time.Millisecond })
		g.Announce(n.views[i].Set)
	}
	n.groups[0].Follow(n.groups[1])
	return nil
}

// fleet is three nodes on virtual time, with a writer at each leader.
type fleet struct {
	t      *testing.T
	nodes  [4]*steered
	failed atomic.Int64 // proposals
}

func withFleet(t *testing.T, test func(f *fleet)) {
	bubble.Test(t, func(t *testing.T) {
		f := &fleet{t: t}
		for id := uint64(1); id <= 3; id++ {
			n := &steered{disk: tunedDisk{Store: memkv.New(memkv.Options{})}}
			n.disk.sync.Store(int64(time.Millisecond))
			f.nodes[id] = n
			send := func(to uint64, frame []byte) {
				if !n.cut[to].Load() && (!n.old.Load() || !log.IsReport(frame)) {
					f.nodes[to].host.Receive(id, frame)
				}
			}
			if err := errors.Join(foundTwo(&n.disk), n.open(log.Options{ID: id, Store: &n.disk, Send: send})); err != nil {
				t.Fatal(err)
			}
		}
		ctx, end := context.WithCancel(t.Context())
		var running sync.WaitGroup
		for _, n := range f.nodes[1:] {
			running.Go(func() { _ = n.host.Run(ctx) }) // The store does not fail.
			running.Go(func() { f.write(ctx, n) })
		}
		defer func() {
			end()
			running.Wait()
			for _, n := range f.nodes[1:] {
				_ = n.host.Close()
			}
		}()
		time.Sleep(8 * time.Second)
		test(f)
	})
}

func (f *fleet) write(ctx context.Context, n *steered) {
	for ; ctx.Err() == nil; time.Sleep(70 * time.Millisecond) {
		if n.views[1].View().Here {
			limited, cancel := context.WithTimeout(ctx, 5*time.Second)
			if _, err := n.groups[1].Propose(limited, []byte("x"), nil); err != nil {
				f.failed.Add(1)
			}
			cancel()
		}
	}
}

// leader returns the node that takes the writes of both groups.
func (f *fleet) leader() uint64 {
	f.t.Helper()
	for id, n := range f.nodes {
		if n != nil && n.views[0].View().Here && n.views[1].View().Here {
			return uint64(id)
		}
	}
	f.t.Fatal("no node leads both groups")
	return 0
}

// settles lets some time pass, and returns the leader, which must then stay for half a minute.
func (f *fleet) settles(within time.Duration) uint64 {
	f.t.Helper()
	time.Sleep(within)
	id := f.leader()
	views := [2]lead.View{f.nodes[id].views[0].View(), f.nodes[id].views[1].View()}
	select {
	case <-views[0].Changed:
	case <-views[1].Changed:
	case <-time.After(30 * time.Second):
		return id
	}
	f.t.Fatalf("the lead of node %d does not last", id)
	return 0
}

func (f *fleet) want(what string, got uint64, allowed ...uint64) {
	f.t.Helper()
	for _, id := range allowed {
		if got == id {
			return
		}
	}
	f.t.Fatalf("%s: node %d leads, want one of %v", what, got, allowed)
}

func (f *fleet) sever(a, b uint64, cut bool) {
	f.nodes[a].cut[b].Store(cut)
	f.nodes[b].cut[a].Store(cut)
}

// roles returns the leader and the two others.
func (f *fleet) roles() (leader, second, third uint64) {
	f.t.Helper()
	leader = f.leader()
	return leader, leader%3 + 1, (leader+1)%3 + 1
}

func TestBothGroupsPreferOneLeader(t *testing.T) {
	withFleet(t, func(f *fleet) {
		a, b, _ := f.roles()
		f.nodes[a].groups[1].Transfer(b)
		f.want("after a transfer of the second group", f.settles(time.Second), b)
		f.nodes[b].groups[0].Transfer(a)
		f.want("after a transfer of the first group", f.settles(time.Second), b)
	})
}

func TestAbstainingNodesLeadOnlyIfNoOtherCan(t *testing.T) {
	withFleet(t, func(f *fleet) {
		a, b, c := f.roles()
		f.nodes[b].host.Abstain(true)
		time.Sleep(time.Second)
		f.nodes[a].host.Abstain(true)
		f.want("two abstain", f.settles(time.Second), c)
		f.nodes[c].host.Abstain(true)
		f.want("all abstain", f.settles(time.Second), c)
		f.nodes[a].host.Abstain(false)
		f.want("one has withdrawn", f.settles(time.Second), a)
		if failed := f.failed.Load(); failed > 0 {
			f.t.Errorf("the handovers have failed %d proposals", failed)
		}
		f.sever(a, b, true)
		f.sever(a, c, true)
		f.want("the only willing node is gone", f.settles(10*time.Second), b, c)
	})
}

func TestAbstainingNodeLetsAnotherWin(t *testing.T) {
	for range 5 {
		withFleet(t, func(f *fleet) {
			a, b, c := f.roles()
			f.nodes[b].host.Abstain(true)
			time.Sleep(time.Second)
			before := f.nodes[c].views[0].View().Term
			f.sever(a, b, true)
			f.sever(a, c, true)
			time.Sleep(5 * time.Second)
			if v := f.nodes[c].views[0].View(); !v.Here || v.Term != before+1 {
				t.Fatalf("the willing node has %+v after term %d", v, before)
			}
		})
	}
}

func TestNoElectionIsLeftOutIfAllAbstain(t *testing.T) {
	quick := 0
	for range 10 {
		withFleet(t, func(f *fleet) {
			a, b, c := f.roles()
			for _, id := range []uint64{b, c, a} {
				f.nodes[id].host.Abstain(true)
				time.Sleep(time.Second)
			}
			f.sever(a, b, true)
			f.sever(a, c, true)
			time.Sleep(1800 * time.Millisecond) // Two election timeouts take longer.
			if f.nodes[b].views[0].View().Here || f.nodes[c].views[0].View().Here {
				quick++
			}
		})
	}
	if quick < 2 { // Timeouts are random, and votes may split.
		t.Errorf("%d of 10 groups had a leader after one election timeout", quick)
	}
}

func TestFullDiskWeighsMoreThanAbstaining(t *testing.T) {
	withFleet(t, func(f *fleet) {
		a, b, c := f.roles()
		f.nodes[b].host.Abstain(true)
		f.nodes[c].host.Abstain(true)
		f.nodes[a].disk.full.Store(true)
		f.want("the only willing node is full", f.settles(2*time.Second), b, c)
		f.nodes[a].disk.full.Store(false)
		f.want("it has room again", f.settles(2*time.Second), a)
	})
}

func TestLeaderWithASlowDiskHandsOver(t *testing.T) {
	for _, sync := range []time.Duration{200 * time.Millisecond, 700 * time.Millisecond, 1100 * time.Millisecond} {
		withFleet(t, func(f *fleet) {
			a, b, c := f.roles()
			f.nodes[a].disk.sync.Store(int64(sync))
			f.want(fmt.Sprint("syncs of ", sync), f.settles(12*time.Second), b, c)
			for _, id := range []uint64{a, b, c} {
				g := f.nodes[id].groups[0]
				if slow, fast := g.Fitness(a), g.Fitness(b); slow.SlowSync < sync || !slow.LeaderHears || fast.SlowSync != 0 {
					t.Errorf("with syncs of %s, member %d sees %+v and %+v", sync, id, slow, fast)
				}
			}
		})
	}
}

func TestLeaderStaysAmongEquallySlowDisks(t *testing.T) {
	withFleet(t, func(f *fleet) {
		a, b, c := f.roles()
		for _, syncs := range [][3]time.Duration{{300, 300, 300}, {300, 1, 300}, {300, 100, 100}, {40, 1, 1}} {
			for i, id := range []uint64{a, b, c} {
				f.nodes[id].disk.sync.Store(int64(syncs[i] * time.Millisecond))
			}
			f.want(fmt.Sprint(syncs), f.settles(0), a)
		}
	})
}

func TestNodeThatReachesAllLeads(t *testing.T) {
	withFleet(t, func(f *fleet) {
		a, b, c := f.roles()
		f.sever(a, b, true)
		f.want("one link is cut", f.settles(9*time.Second), c)
		if v := f.nodes[b].views[1].View(); v.Address != fmt.Sprint(c) {
			t.Errorf("the node behind the cut has %+v", v)
		}
		f.sever(a, b, false)
		f.want("it is healed", f.settles(0), c)
		f.nodes[a].host.SetUnreached([]uint64{c})
		f.nodes[b].host.SetUnreached([]uint64{c})
		f.want("the leader takes no connections", f.settles(time.Second), a, b)
	})
}

func TestLeaverHandsOverToANodeWhoseReportsAreLost(t *testing.T) {
	withFleet(t, func(f *fleet) {
		a, b, c := f.roles()
		f.nodes[b].old.Store(true)
		f.want("beside a node without reports", f.settles(0), a)
		f.nodes[c].host.Abstain(true)
		f.nodes[a].host.Leave()
		if !f.nodes[a].groups[1].HandsOver() {
			t.Error("the leaver does not wait for its heir")
		}
		f.want("the leader leaves", f.settles(time.Second), b)
	})
}

func TestOnlyALeaverHandsOverToANodeThatStarts(t *testing.T) {
	withFleet(t, func(f *fleet) {
		a, b, c := f.roles()
		f.nodes[a].host.SetStarting(true)
		f.want("the leader starts", f.settles(0), a)
		f.nodes[b].host.SetStarting(true)
		f.nodes[c].host.Abstain(true)
		time.Sleep(time.Second)
		f.nodes[a].host.Abstain(true)
		f.want("the only willing node starts", f.settles(0), a)
		f.nodes[a].host.Leave()
		f.want("the leader leaves", f.settles(time.Second), c)
		f.nodes[c].host.Leave()
		f.want("the next one leaves too", f.settles(time.Second), b)
	})
}

func TestNodeThatReturnsIsNoHeirBeforeItsReport(t *testing.T) {
	for _, away := range []time.Duration{1500 * time.Millisecond, 5 * time.Second} {
		withFleet(t, func(f *fleet) {
			a, b, c := f.roles()
			f.nodes[c].host.Abstain(true)
			f.sever(a, b, true)
			f.sever(c, b, true)
			time.Sleep(away)
			f.nodes[b].host.SetStarting(true)
			f.nodes[a].host.Abstain(true)
			f.nodes[b].old.Store(true) // Its first reports are lost.
			time.AfterFunc(time.Second, func() { f.nodes[b].old.Store(false) })
			f.sever(a, b, false)
			f.sever(c, b, false)
			f.want("the node starts", f.settles(0), a)
			f.nodes[b].host.SetStarting(false)
			f.want("the node is ready", f.settles(time.Second), b)
		})
	}
}

func TestLeaderGoesOnAfterAFailedHandover(t *testing.T) {
	withFleet(t, func(f *fleet) {
		a, b, c := f.roles()
		f.nodes[c].host.Abstain(true)
		time.Sleep(time.Second)
		f.sever(a, b, true)
		f.sever(c, b, true)
		f.nodes[a].host.Abstain(true)
		time.Sleep(500 * time.Millisecond)
		if f.nodes[a].views[1].View().Here {
			t.Fatal("no handover has begun")
		}
		f.want("the heir is gone", f.settles(2*time.Second), a)
	})
}
