package log_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// list is a machine that keeps all entries in memory.
type list struct {
	forget  bool
	mu      sync.Mutex
	entries []log.Entry
}

func (l *list) Apply(e *log.Entry) (any, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.forget {
		return nil, nil
	}
	l.entries = append(l.entries, *e)
	return len(l.entries), nil
}

func (l *list) data() (all []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		if len(e.Data) > 0 {
			all = append(all, string(e.Data))
		}
	}
	return all
}

// trio is three hosts that reach each other at once.
type trio struct {
	hosts    [4]*log.Host
	groups   [4]*log.Group
	machines [4]*list
	stores   [4]kv.Store
}

func newTrio(t testing.TB) *trio {
	c := &trio{}
	var members []log.Member
	for id := uint64(1); id <= 3; id++ {
		members = append(members, log.Member{ID: id, Name: fmt.Sprint("node", id), Address: fmt.Sprint("10.0.0.", id)})
	}
	var opened sync.RWMutex
	opened.Lock()
	for id := uint64(1); id <= 3; id++ {
		c.stores[id], c.machines[id] = memkv.New(memkv.Options{}), &list{}
		var b kv.Batch
		if err := errors.Join(log.Found(&b, 1, 0, members...), c.stores[id].Apply(&b, kv.Sync)); err != nil {
			t.Fatal(err)
		}
		var err error
		c.hosts[id], err = log.Open(log.Options{ID: id, Store: c.stores[id], Send: func(to uint64, frame []byte) {
			opened.RLock()
			defer opened.RUnlock()
			c.hosts[to].Receive(id, frame)
		}})
		if err != nil {
			t.Fatal(err)
		}
		if c.groups[id], err = c.hosts[id].Group(1, c.machines[id]); err != nil {
			t.Fatal(err)
		}
	}
	opened.Unlock()
	ctx, end := context.WithCancel(context.Background())
	var all sync.WaitGroup
	for _, h := range c.hosts[1:] {
		all.Go(func() {
			if err := h.Run(ctx); err != nil {
				t.Error(err)
			}
		})
	}
	t.Cleanup(func() {
		end()
		all.Wait()
		for _, h := range c.hosts[1:] {
			if err := h.Close(); err != nil {
				t.Error(err)
			}
		}
	})
	return c
}

func (c *trio) leader(t testing.TB) uint64 {
	for range 12_000 {
		for id := uint64(1); id <= 3; id++ {
			if leader, _ := c.groups[id].Leader(); leader == id {
				return id
			}
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatal("nobody leads")
	return 0
}

func TestThreeHosts(t *testing.T) {
	c := newTrio(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	leader := c.leader(t)
	var want []string
	for i := range 100 {
		want = append(want, fmt.Sprint("entry ", i))
		result, err := c.groups[leader].Propose(ctx, []byte(want[i]), i)
		if err != nil {
			t.Fatal(err)
		}
		if result.(int) < i+1 {
			t.Fatalf("entry %d: result %v", i, result)
		}
	}
	for id := uint64(1); id <= 3; id++ {
		if err := c.groups[id].Barrier(ctx); err != nil {
			t.Fatal(err)
		}
		if got := c.machines[id].data(); !slices.Equal(got, want) {
			t.Errorf("host %d has %d entries: %q", id, len(got), got)
		}
		if id != leader {
			if _, err := c.groups[id].Propose(ctx, []byte("x"), nil); !errors.Is(err, log.ErrNotLeader) {
				t.Errorf("host %d: %v", id, err)
			}
		}
	}
	for i, e := range c.machines[leader].entries[1:] {
		if !e.Mine || e.Local != i {
			t.Errorf("entry %d at the leader: mine %v, local %v", i, e.Mine, e.Local)
		}
	}
}
