package spans

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/strong"
	"github.com/varve-db/varve/cluster/wire/wiretest"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

const group = 2

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// disk is a store in memory that replaces spans.
type disk struct {
	*memkv.Store
	low       atomic.Bool
	onReplace func() // called after each replacement
}

func (d *disk) Disk() kv.Disk { return d }

func (d *disk) Room() kv.Room {
	if d.low.Load() {
		return kv.Low
	}
	return kv.Plenty
}

func (*disk) NewTable() (kv.Table, error) { return &table{}, nil }

func (d *disk) Replace(_ context.Context, lower, upper []byte, tables []kv.Table) error {
	var b kv.Batch
	b.DeleteRange(lower, upper)
	for _, one := range tables {
		for _, op := range one.(*table).rows.Ops() {
			b.Set(op.Key, op.Value)
		}
	}
	err := d.Apply(&b, kv.Sync)
	if d.onReplace != nil {
		d.onReplace()
	}
	return err
}

type table struct{ rows kv.Batch }

func (t *table) Set(key, value []byte) error {
	t.rows.Set(bytes.Clone(key), bytes.Clone(value))
	return nil
}
func (*table) Size() uint64  { return 0 }
func (*table) Finish() error { return nil }
func (*table) Abandon()      {}

// node is a member with a Keeper.
type node struct {
	*Keeper
	name  string
	disk  *disk
	host  *log.Host
	store *strong.Store
	inbox chan func()
	deaf  atomic.Bool // it gets no frames of the log

	mu        sync.Mutex
	outvoted  []strong.Span
	undecided string
}

func (n *node) verdicts() (outvoted []strong.Span, undecided string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.outvoted), n.undecided
}

// spoil changes a row of this node alone. A nil value deletes it.
func (n *node) spoil(t *testing.T, key string, value []byte) {
	t.Helper()
	var b kv.Batch
	if value == nil {
		b.Delete([]byte(key))
	} else {
		b.Set([]byte(key), value)
	}
	must(t, n.disk.Apply(&b, kv.Sync))
}

func (n *node) get(key string) string {
	value, err := n.store.Get([]byte(key))
	if err != nil {
		return err.Error()
	}
	return string(value)
}

func (n *node) put(key, value string) error {
	var b kv.Batch
	b.Set([]byte(key), []byte(value))
	return n.store.Apply(&b, kv.Sync)
}

// start runs three nodes in a bubble until the test ends. The first one leads.
func start(t *testing.T) []*node {
	t.Helper()
	ctx, end := context.WithCancel(context.Background())
	var running sync.WaitGroup
	var members []log.Member
	var nodes []*node
	for i := range 3 {
		name := fmt.Sprint("n", i+1)
		members = append(members, log.Member{ID: uint64(i + 1), Name: name, Address: fmt.Sprintf("10.0.0.%d:1", i+1)})
		nodes = append(nodes, &node{name: name, disk: &disk{Store: memkv.New(memkv.Options{})}, inbox: make(chan func(), 4096)})
	}
	network := wiretest.New(1)
	for i, n := range nodes {
		n.openLog(t, members, members[i].ID, nodes)
		here := network.Host(n.name, fmt.Sprint("10.0.0.", i+1))
		questions, err := here.Listen(ctx, members[i].Address)
		must(t, err)
		n.Keeper = New(n.options(t, here.Dial))
		running.Go(func() { n.Run(ctx, questions) })
	}
	for _, n := range nodes {
		running.Go(func() { _ = n.host.Run(ctx) }) // a failure fails the writes of the test
		running.Go(func() { n.deliver(ctx) })
	}
	t.Cleanup(func() {
		end()
		running.Wait()
		for _, n := range nodes {
			must(t, n.host.Close())
		}
	})
	time.Sleep(5 * time.Second)
	first := slices.IndexFunc(nodes, func(n *node) bool { return n.store.Leads() })
	return append(slices.Clone(nodes[first:]), nodes[:first]...)
}

func (n *node) openLog(t *testing.T, members []log.Member, id uint64, all []*node) {
	t.Helper()
	var b kv.Batch
	must(t, errors.Join(log.Found(&b, group, 0, members...), n.disk.Apply(&b, kv.Sync)))
	send := func(to uint64, frame []byte) {
		other, own := all[to-1], bytes.Clone(frame)
		select {
		case other.inbox <- func() { other.host.Receive(id, own) }:
		default:
		}
	}
	var err error
	n.host, err = log.Open(log.Options{ID: id, Store: n.disk, Send: send, Now: time.Now, Random: rand.Uint64})
	must(t, err)
	n.store, err = strong.Open(n.host, group, n.disk)
	must(t, err)
}

func (n *node) deliver(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case receive := <-n.inbox:
			if !n.deaf.Load() {
				receive()
			}
		}
	}
}

func (n *node) options(t *testing.T, dial func(context.Context, string) (net.Conn, error)) Options {
	t.Helper()
	return Options{
		Name: n.name, Cluster: "c", Store: n.store, Local: n.disk, Dial: dial, Folder: t.TempDir(),
		Now: time.Now, Log: slog.New(slog.DiscardHandler),
		Damaged: func(s strong.Span, _ bool, _ string) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.outvoted = append(n.outvoted, s)
		},
		Undecided: func(text string) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.undecided = text
		},
	}
}

// settle gives all nodes the time to apply what is committed.
func settle() { time.Sleep(time.Second) }

// equal fails unless all nodes have compared all spans, and found them equal.
func equal(t *testing.T, at *node) {
	t.Helper()
	r, err := at.Compare(t.Context())
	if err != nil || len(r.Nodes) != 3 || len(r.Differences) > 0 || len(r.Unread) > 0 {
		t.Fatalf("the comparison: %+v, %v", r, err)
	}
}
