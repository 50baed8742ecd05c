package persist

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
	"github.com/varve-db/varve/cluster/sim"
	"github.com/varve-db/varve/cluster/strong"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
)

const simGroup = 2

// trial is a cluster whose leaders run transactions and reads.
type trial struct {
	t            *testing.T
	acknowledged atomic.Int64 // the greatest number that any client has seen
	terms        atomic.Int64
	resting      atomic.Bool
	counters     Counters
}

type simNode struct {
	*log.Host
	end     context.CancelFunc
	running sync.WaitGroup
}

func (n *simNode) Stop() {
	n.end()
	_ = n.Close() // its disk may be gone
	n.running.Wait()
}

func (c *trial) start(id sim.Identity) (sim.Node, error) {
	store := id.Disk.Open()
	host, err := log.Open(log.Options{ID: id.ID, Store: store, Send: id.Send, Random: id.Random})
	if err != nil {
		return nil, err
	}
	common, err := strong.Open(host, simGroup, store)
	if err != nil {
		return nil, err
	}
	ctx, end := context.WithCancel(context.Background())
	n := &simNode{Host: host, end: end}
	n.running.Go(func() {
		for sleep.For(ctx, 100*time.Millisecond) {
			o := Options{Policies: make([]Policy, 2), SegmentBytes: 2 << 10, Counters: &c.counters, largeElements: 1}
			if c.terms.Load()%2 == 1 {
				o.Policies = []Policy{dropsEveryKey, dropsEveryKey}
			}
			term, err := common.BeginTerm(ctx)
			if err != nil {
				_ = Checkpoint(ctx, store, o) // the disk may be gone
				continue
			}
			o.Replicas = term
			if s, err := Open(store, o); err == nil {
				c.serve(ctx, s, time.Duration(1+c.terms.Add(1)%7)*1111*time.Millisecond)
			}
		}
	})
	return n, nil
}

// serve ends a term at an arbitrary moment, and never asks who leads: Wait alone has to keep a
// deposed leader from answering.
func (c *trial) serve(ctx context.Context, s *Set, length time.Duration) {
	ctx, end := context.WithTimeout(ctx, length)
	defer end()
	var clients sync.WaitGroup
	for client := range 3 {
		clients.Go(func() {
			for sleep.For(ctx, time.Duration(170-70*client)*time.Millisecond) && c.ask(s, client > 0 && !c.resting.Load()) {
			}
		})
	}
	clients.Go(func() { <-ctx.Done(); s.Stop() })
	clients.Wait()
	_ = s.Close() // a replicated Set has nothing to sync
}

// ask checks that an answer includes everything acknowledged before the question.
func (c *trial) ask(s *Set, write bool) bool {
	least := c.acknowledged.Load()
	var n int64
	var err error
	s.Lock()
	if write {
		n, least = transactLocked(s), least+1
	} else {
		n, err = auditLocked(s)
	}
	if s.Wait(s.Unlock()) != nil {
		return false
	}
	if err != nil || n < least {
		c.t.Errorf("write %v: the answer is %d, at least %d is due; %v", write, n, least, err)
		return false
	}
	raise(&c.acknowledged, n)
	return true
}

// TestSimulation has power losses, cuts and lost messages. VARVE_SIM_SEEDS sets the runs.
func TestSimulation(t *testing.T) {
	for seed := range uint64(seeds.Count(t, "VARVE_SIM_SEEDS", 2, 1000)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c := &trial{t: t}
			sim.Run(t, seed, c.start, c.run)
		})
	}
}

func (c *trial) run(t *testing.T, w *sim.World) {
	members := []log.Member{{ID: 1}, {ID: 2}, {ID: 3}}
	for _, m := range members {
		var b kv.Batch
		disk := sim.NewDisk()
		must(t, errors.Join(log.Found(&b, simGroup, 0, members...), disk.Open().Apply(&b, kv.Sync)))
		w.Boot(m.ID, disk)
	}
	runFor := func(d time.Duration) {
		for until := w.Age() + d; w.Age() < until; {
			w.Step()
		}
	}
	w.Weather = sim.Storm
	runFor(40 * time.Second)
	w.Heal()
	inStorm := c.acknowledged.Load()
	runFor(12 * time.Second)
	c.resting.Store(true)
	runFor(2 * time.Second)
	if c.acknowledged.Load() == inStorm || c.counters.DamagedRows.Load() > 0 {
		t.Errorf("%d transactions after the storm, %d damaged rows", c.acknowledged.Load()-inStorm, c.counters.DamagedRows.Load())
	}
	var all [][]uint64
	for _, m := range members {
		disk, err := w.Disk(m.ID).Copy()
		must(t, err)
		s := openSet(t, disk.Open(), Options{Policies: make([]Policy, 2)})
		want(t, s, 0, "GET count", fmt.Sprint(c.acknowledged.Load()))
		all = append(all, digests(t, s))
	}
	if !slices.Equal(all[0], all[1]) || !slices.Equal(all[0], all[2]) {
		t.Errorf("the nodes differ: %x", all)
	}
	t.Logf("%d transactions, %d in the storm, %d terms", c.acknowledged.Load(), inStorm, c.terms.Load())
}
