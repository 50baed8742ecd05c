package calltest

import (
	"context"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/entry"
	"github.com/varve-db/varve/cluster/lead/leadtest"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/cluster/wire/wiretest"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// Cluster is some nodes. They stop when the test ends.
type Cluster struct {
	t       *testing.T
	first   *placement.Map
	network *wiretest.Network
	shards  map[placement.Number][]*Node
	count   int

	applying sync.Mutex
}

// Node is one replica of a shard.
type Node struct {
	placement.Node
	*directory.Directory
	Client *call.Client
	Server *call.Server
	Host   *wiretest.Host
	// Group stands for both logs.
	Group leadtest.Group
	// Silent has the other nodes miss its heartbeats.
	Silent atomic.Bool
	// Stop closes its port and its connections, and waits for its handlers.
	Stop func()
}

// New returns a cluster whose nodes begin with a map.
func New(t *testing.T, m *placement.Map) *Cluster {
	return &Cluster{t: t, first: m, network: wiretest.New(1), shards: map[placement.Number][]*Node{}}
}

// Add starts a node. The first node of a shard leads it.
func (c *Cluster) Add(shard placement.Number) *Node {
	c.count++
	ip := fmt.Sprintf("127.0.0.%d", c.count)
	n := &Node{Node: placement.Node{Name: fmt.Sprint("n", c.count), Address: ip + ":1"}, Directory: c.open(shard)}
	n.Host = c.network.Host(n.Name, ip)
	n.Server = call.NewServer(n.Directory, &n.Group, &n.Group)
	n.Client = call.NewClient(call.Options{Directory: n.Directory, Dial: n.Host.Dial, Replicas: func(of placement.Number) []call.Replica {
		var all []call.Replica
		for _, other := range c.shards[of] {
			all = append(all, call.Replica{Node: other.Node, Self: other == n, Silent: other != n && other.Silent.Load()})
		}
		return all
	}})
	if len(c.shards[shard]) == 0 {
		n.Group.Lead()
	}
	c.shards[shard] = append(c.shards[shard], n)

	ctx, stop := context.WithCancel(c.t.Context())
	l, err := n.Host.Listen(ctx, n.Address)
	c.must(err)
	var running sync.WaitGroup
	running.Go(func() { _ = n.Server.Run(ctx, l) })
	n.Stop = func() {
		stop()
		running.Wait()
	}
	c.t.Cleanup(running.Wait)
	c.t.Cleanup(n.Client.Close)
	return n
}

func (c *Cluster) open(shard placement.Number) *directory.Directory {
	store := memkv.New(memkv.Options{})
	var b kv.Batch
	b.Set(directory.Key(directory.KindMap), c.first.Encode())
	c.must(store.Apply(&b, kv.NoSync))
	propose := func(_ context.Context, data []byte, _ any) (void any, err error) {
		c.applying.Lock()
		defer c.applying.Unlock()
		for _, n := range c.shards[shard] {
			void, err = n.Apply(Entry(), data[len(entry.Begin(nil, entry.Map)):])
		}
		return void, err
	}
	d, err := directory.Open(store, directory.Options{Shard: shard, Propose: propose})
	c.must(err)
	return d
}

func (c *Cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// Entry returns an entry of no log, which can be marked as applied.
func Entry() *log.Entry {
	e := new(log.Entry)
	group := reflect.ValueOf(e).Elem().FieldByName("group")
	reflect.NewAt(group.Type(), group.Addr().UnsafePointer()).Elem().Set(reflect.ValueOf(new(log.Group)))
	return e
}
