package keymove

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/entry"
	"github.com/varve-db/varve/cluster/lead/leadtest"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/cluster/wire/wiretest"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/keys/blob"
	"github.com/varve-db/varve/keys/document"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/record"
	"github.com/varve-db/varve/keys/unit"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/kv/txn"
)

const (
	// latency is how long a log takes for an entry, and election how long a shard has no leader.
	latency, election = time.Millisecond, 60 * time.Millisecond
	// unawareFor is how long a deposed leader may believe that it leads.
	unawareFor = 200 * time.Millisecond
)

// world is three shards of two nodes with the real models, directories and calls. A log is a term and a
// store that its nodes share. A node applies maps only when it leads or passes a barrier.
type world struct {
	t       *testing.T
	ctx     context.Context
	running sync.WaitGroup
	network *wiretest.Network
	shards  []*shard // by number
	bucket  bucket

	mu  sync.Mutex
	log strings.Builder
	// atStep is called before and after each entry of a move. It returns the shard whose leader fails then.
	atStep func() (victim placement.Number, unaware bool)
}

type shard struct {
	*world
	number placement.Number
	rows   *memkv.Store
	nodes  [2]*node

	applying sync.Mutex // of the rest
	term     uint64
	leader   *node // nil during an election
	maps     [][]byte
	full     bool
	free     atomic.Int64 // of its disk, whose reserve is 100
}

type node struct {
	*shard
	address   string
	group     leadtest.Group
	directory *directory.Directory
	applied   int // maps
	observer  func(*kv.Batch) func()
	units     *unit.Catalog
	records   *record.Store
	blobs     *blob.Store
	documents *document.Store
	mover     *Mover
	server    *call.Server
	hangUp    context.CancelFunc
	served    chan struct{}
}

func withWorld(t *testing.T, test func(w *world)) {
	bubble.Test(t, func(t *testing.T) {
		ctx, end := context.WithCancel(context.Background())
		w := &world{t: t, ctx: ctx, network: wiretest.New(1), shards: []*shard{nil}, bucket: bucket{objects: map[string][]byte{}}}
		m := placement.Initial()
		m.Revision = 1
		m.Shards[0].ID = "1"
		for n := placement.Number(2); n <= 3; n++ {
			m.Shards = append(m.Shards, placement.Shard{Number: n, ID: fmt.Sprint(n), State: placement.Active})
		}
		for _, listed := range m.Shards {
			s := &shard{world: w, number: listed.Number, rows: memkv.New(memkv.Options{}), term: 1}
			w.shards = append(w.shards, s)
			for i := range s.nodes {
				s.nodes[i] = s.newNode(fmt.Sprintf("127.0.%d.%d", s.number, i+1), m)
			}
		}
		for _, s := range w.shards[1:] {
			s.leader = s.nodes[0]
			s.leader.group.Lead()
			for _, n := range s.nodes {
				n.listen()
				w.running.Go(func() { _ = n.mover.Run(ctx) })
			}
		}
		defer func() {
			end()
			w.running.Wait()
			time.Sleep(time.Hour) // Clients close their idle connections.
			if t.Failed() {
				t.Log(w.logged())
			}
		}()
		test(w)
	})
}

func (s *shard) newNode(ip string, m *placement.Map) *node {
	n := &node{shard: s, address: ip + ":1"}
	n.group.OnBarrier = func(context.Context) error {
		s.applying.Lock()
		defer s.applying.Unlock()
		n.catchUpLocked()
		return nil
	}
	own := memkv.New(memkv.Options{})
	var b kv.Batch
	b.Set(directory.Key(directory.KindMap), m.Encode())
	s.must(own.Apply(&b, kv.Sync))
	var err error
	n.directory, err = directory.Open(own, directory.Options{Shard: s.number, ID: fmt.Sprint(s.number), Propose: n.propose})
	s.must(err)
	logger := slog.New(slog.NewTextHandler(s.world, nil)).With("node", ip)
	store := txn.New(fence{s.rows, n, 0}, n, txn.Options{})
	n.units = unit.NewCatalog(store, s.number)
	n.blobs = blob.New(store.Rows(), blob.Options{Replicated: n, Objects: &s.bucket, ChunkBytes: 1 << 10, KeepObjects: time.Millisecond})
	n.records = record.New(store.Rows(), record.Options{
		Transactions: store, Policies: policy.NewCatalog(store, logger), Units: n.units, Retire: n.blobs.Retire,
	})
	n.documents = document.New(store, document.Options{Units: n.units})
	host := s.network.Host(ip, ip)
	client := call.NewClient(call.Options{
		Directory: n.directory, Dial: func(ctx context.Context, address string) (net.Conn, error) { return host.Dial(ctx, address) },
		Replicas: func(of placement.Number) (all []call.Replica) {
			for _, other := range s.shards[of].nodes {
				all = append(all, call.Replica{Node: placement.Node{Name: other.address, Address: other.address}})
			}
			return all
		},
	})
	context.AfterFunc(s.ctx, client.Close)
	n.mover = New(Options{
		Directory: n.directory, Client: client, Samples: &n.group, Keys: &n.group, Replicated: n, Units: n.units,
		Kinds: map[placement.Kind]unit.Kind{
			placement.Keyspace: n.records.Mover(blob.RowsOf),
			placement.Database: n.documents.Mover(func(a, b []byte) bool { return bytes.Compare(a, b) > 0 }),
		},
		Disk:     freeDisk{&s.free},
		Leftover: blob.Retired, Rate: rate.NewLimiter(rate.Inf, unit.FrameBytes), Log: logger,
	})
	n.server = call.NewServer(n.directory, &n.group, &n.group)
	n.mover.Handle(n.server)
	return n
}

// listen ends the node's connections, and takes new ones.
func (n *node) listen() {
	if n.hangUp != nil {
		n.hangUp()
		<-n.served
	}
	ip, _, _ := strings.Cut(n.address, ":")
	l, err := n.network.Host(ip, ip).Listen(n.ctx, n.address)
	n.must(err)
	var ctx context.Context
	ctx, n.hangUp = context.WithCancel(n.ctx)
	served := make(chan struct{})
	n.served = served
	n.running.Go(func() {
		defer close(served)
		_ = n.server.Run(ctx, l)
	})
}

// fail ends a leader's term. Unless it is unaware of that, it stops at once and loses its connections.
func (s *shard) fail(unaware bool) {
	s.applying.Lock()
	old := s.leader
	s.leader = nil
	s.term++
	s.applying.Unlock()
	if old == nil {
		return
	}
	s.running.Go(func() {
		if unaware {
			s.running.Go(func() {
				time.Sleep(unawareFor)
				s.applying.Lock()
				defer s.applying.Unlock()
				if s.leader != old {
					old.group.Resign()
				}
			})
		} else {
			old.group.Resign()
			old.listen()
		}
		time.Sleep(election)
		s.applying.Lock()
		defer s.applying.Unlock()
		if s.leader = s.nodes[0]; old == s.leader {
			s.leader = s.nodes[1]
		}
		s.leader.catchUpLocked()
		s.leader.group.Lead()
	})
}

func (w *world) step() {
	w.mu.Lock()
	var victim placement.Number
	var unaware bool
	if w.atStep != nil {
		victim, unaware = w.atStep()
	}
	w.mu.Unlock()
	if victim != 0 {
		w.shards[victim].fail(unaware)
	}
}

// commit runs apply as an entry of a term, or of any for 0. A leader that fails just after does not learn the outcome.
func (n *node) commit(term uint64, ofMove bool, apply func() error) error {
	if time.Sleep(latency); ofMove {
		n.step()
	}
	n.applying.Lock()
	err := kv.ErrNotLeader
	if n.leader == n && (term == 0 || term == n.term) {
		err = apply()
	}
	n.applying.Unlock()
	if err != nil || !ofMove {
		return err
	}
	if n.step(); !n.Leads() {
		return kv.ErrUnconfirmed
	}
	return nil
}

func (n *node) propose(_ context.Context, data []byte, _ any) (void any, err error) {
	err = n.commit(0, true, func() error {
		n.catchUpLocked()
		n.maps = append(n.maps, data)
		void = n.catchUpLocked()
		return nil
	})
	return void, err
}

func (n *node) catchUpLocked() (void any) {
	e := new(log.Entry)
	group := reflect.ValueOf(e).Elem().FieldByName("group") // Mark needs one.
	reflect.NewAt(group.Type(), group.Addr().UnsafePointer()).Elem().Set(reflect.ValueOf(new(log.Group)))
	for ; n.applied < len(n.maps); n.applied++ {
		_, body, err := entry.Cut(n.maps[n.applied])
		if err == nil {
			void, err = n.directory.Apply(e, body)
		}
		n.must(err)
	}
	return void
}

func (n *node) Fence() kv.Store {
	n.applying.Lock()
	defer n.applying.Unlock()
	return fence{n.rows, n, n.term}
}

func (n *node) Leads() bool {
	n.applying.Lock()
	defer n.applying.Unlock()
	return n.leader == n
}

func (n *node) Observe(observer func(*kv.Batch) func()) { n.observer = observer }

func (*node) Pace() func() { return func() {} }

type fence struct {
	kv.Store
	node *node
	term uint64
}

func (f fence) Apply(b *kv.Batch, _ kv.Durability) error {
	n := f.node
	return n.commit(f.term, n.ofMove(b), func() error {
		if n.full && len(b.Ops()) > 0 && !b.Relieves() {
			return kv.ErrFull
		}
		first, second := n.nodes[0].observer(b), n.nodes[1].observer(b)
		defer n.checkOwners(b)
		defer first()
		defer second()
		return n.rows.Apply(b, kv.Sync)
	})
}

// ofMove reports whether a batch changes a unit's row, or belongs to a copy or to its removal.
func (n *node) ofMove(b *kv.Batch) bool {
	rows, _, _ := n.units.Rows()
	for _, row := range rows {
		if len(b.Ops()) > 0 && (row.Stale || row.Attempt != 0 && row.Owned.Empty()) {
			return true
		}
	}
	return len(b.Ops()) > 0 && b.Ops()[0].Key[0] == keyspace.Units
}

// checkOwners expects that no other shard serves a slot of this one.
func (s *shard) checkOwners(b *kv.Batch) {
	if len(b.Ops()) == 0 || b.Ops()[0].Key[0] != keyspace.Units {
		return
	}
	served := func(s *shard, name placement.Name) placement.Set {
		row := s.nodes[0].units.Get(name)
		return row.Owned.Without(row.Frozen)
	}
	kind, rest, _ := keyspace.CutString(b.Ops()[0].Key[1:])
	text, _, _ := keyspace.CutString(rest)
	name := placement.Name{Kind: placement.Kind(kind), Name: text}
	for _, other := range s.shards[1:] {
		if both := served(s, name).Intersect(served(other, name)); other != s && !both.Empty() {
			s.t.Errorf("the shards %d and %d serve %d slots of %s", s.number, other.number, both.Len(), name)
		}
	}
}

// lead waits until the shard has a leader.
func (s *shard) lead() *node {
	for ; ; time.Sleep(latency) {
		s.applying.Lock()
		n := s.leader
		s.applying.Unlock()
		if n != nil {
			return n
		}
	}
}

func (w *world) current() *placement.Map { return w.shards[1].lead().directory.Logged() }

func (w *world) change(edit func(next *placement.Map) error) {
	w.t.Helper()
	w.await("a change of the map", func() bool {
		_, err := w.shards[1].lead().directory.Change(w.ctx, edit)
		return err == nil
	})
}

func (w *world) want(name placement.Name, shard placement.Number) {
	w.t.Helper()
	w.change(func(next *placement.Map) error { return next.Want(name, shard) })
}

func (w *world) awaitRest() {
	w.t.Helper()
	w.await("the end of all moves", func() bool { return len(due(w.current())) == 0 })
}

// await waits up to ten seconds.
func (w *world) await(what string, done func() bool) {
	w.t.Helper()
	for until := time.Now().Add(10 * time.Second); !done(); time.Sleep(5 * latency) {
		if time.Now().After(until) {
			w.t.Fatalf("waited ten seconds for %s; the map is %s", what, w.current().Encode())
		}
	}
}

func (w *world) must(err error) {
	if w.t.Helper(); err != nil {
		w.t.Error(err)
	}
}

func (w *world) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.log.Write(line)
}

func (w *world) logged() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.log.String()[max(w.log.Len()-4000, 0):]
}

// count returns the number of a shard's rows with a prefix.
func (s *shard) count(prefix string) (rows int) {
	s.must(unit.Walk(s.rows, unit.Span{Lower: []byte(prefix), Upper: keyspace.PrefixEnd([]byte(prefix))}, func(_, _ []byte) (bool, error) {
		rows++
		return true, nil
	}))
	return rows
}

// bucket is an object store.
type bucket struct {
	lock    sync.Mutex
	objects map[string][]byte
}

func (b *bucket) Put(_ context.Context, address, _ string, content io.Reader) error {
	all, err := io.ReadAll(content)
	b.lock.Lock()
	defer b.lock.Unlock()
	b.objects[address] = all
	return err
}

func (b *bucket) Get(_ context.Context, address string, offset, length int64) (io.ReadCloser, error) {
	b.lock.Lock()
	defer b.lock.Unlock()
	if b.objects[address] == nil {
		return nil, errors.Join(blob.ErrNoObject, errors.New(address))
	}
	return io.NopCloser(bytes.NewReader(b.objects[address][offset:][:length])), nil
}

func (b *bucket) Remove(_ context.Context, address string) error {
	b.lock.Lock()
	defer b.lock.Unlock()
	delete(b.objects, address)
	return nil
}

// freeDisk has so many free bytes, or an unknown number if that is 0.
type freeDisk struct{ free *atomic.Int64 }

func (freeDisk) Reserve() int64 { return 100 }

func (d freeDisk) Spare() (bytes int64, known bool) {
	free := d.free.Load()
	return free - d.Reserve(), free > 0
}
