package join_test

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/cluster/wire/wiretest"
	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/kv/pebblekv/pebbletest"
	"github.com/varve-db/varve/replica/join"
)

// TestMain lets more tests run at a time than there are cores: they wait for elections.
func TestMain(m *testing.M) {
	pebbletest.ReserveLittle()
	flag.Parse()
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	m.Run()
}

// rows is a machine that makes each entry a row of the store.
type rows struct {
	store kv.Store
	group uint16
}

func rowKey(group uint16, data string) []byte { return fmt.Appendf(nil, "Z%d|%s", group, data) }

func (m rows) Apply(e *log.Entry) (any, error) {
	if len(e.Data) == 0 || e.Again {
		return nil, nil
	}
	var b kv.Batch
	name, _, _ := strings.Cut(string(e.Data), "\n") // The rest only fills the log.
	b.Set(rowKey(m.group, name), []byte{1})
	e.Mark(&b)
	return nil, m.store.Apply(&b, kv.NoSync)
}

// place is where a node lives: what a process finds when it starts.
type place struct {
	t       *testing.T
	name    string
	folder  string
	address string
	nodes   []string
	options func(*join.Options)
	log     log.Options
	network wire.Network // nil: the machine's

	known    atomic.Pointer[string] // damage that the node knows of
	problems sync.Map               // by kind

	copied, received atomic.Int64 // bytes of the last copy, and of those that were sent for it
}

// places returns nodes that name each other.
func places(t *testing.T, names ...string) []*place {
	var all []*place
	var nodes []string
	for _, name := range names {
		address := processtest.FreeAddress(t)
		all = append(all, &place{t: t, name: name, folder: t.TempDir(), address: address})
		nodes = append(nodes, address)
	}
	for _, p := range all {
		p.nodes = nodes
	}
	return all
}

// virtual returns nodes that name each other, on a network in memory. It is for a bubble.
func virtual(t *testing.T, names ...string) []*place {
	network := wiretest.New(1)
	var all []*place
	var nodes []string
	for i, name := range names {
		host := fmt.Sprint("127.0.1.", i+1)
		all = append(all, &place{t: t, name: name, folder: t.TempDir(), address: host + ":7481", network: network.Host(name, host)})
		nodes = append(nodes, host+":7481")
	}
	for _, p := range all {
		p.nodes = nodes
	}
	return all
}

func (p *place) damaged() error {
	if reason := p.known.Load(); reason != nil {
		return errors.New(*reason)
	}
	return nil
}

// process is a node that runs.
type process struct {
	*place
	end   context.CancelFunc
	begun chan struct{} // node is set
	ended chan struct{}
	node  *join.Node
	err   error // once ended

	mu     sync.Mutex
	groups map[uint16]*log.Group
	store  kv.Store
}

// start begins a process, which ends with the test at the latest.
func (p *place) start() *process {
	ctx, end := context.WithCancel(context.Background())
	x := &process{place: p, end: end, ended: make(chan struct{}), begun: make(chan struct{})}
	go func() {
		defer close(x.ended)
		x.err = x.run(ctx)
	}()
	p.t.Cleanup(func() {
		if err := x.stop(); err != nil {
			p.t.Errorf("%s: %v", p.name, err)
		}
	})
	return x
}

// stop ends the process and returns its error, unless that was waited for before.
func (x *process) stop() error {
	x.end()
	<-x.ended
	err := x.err
	x.err = nil
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// events prints a node's events if the test is verbose, and keeps what was copied.
type events struct{ p *place }

func (w events) Write(line []byte) (int, error) {
	if testing.Verbose() {
		w.p.t.Logf("%s: %s", w.p.name, line)
	}
	var copied struct {
		Msg             string
		Bytes, Received int64
	}
	if err := json.Unmarshal(line, &copied); err == nil && copied.Msg == "store copied" {
		w.p.received.Store(copied.Received)
		w.p.copied.Store(copied.Bytes)
	}
	return len(line), nil
}

func (x *process) run(ctx context.Context) (err error) {
	logger := slog.New(slog.NewJSONHandler(events{x.place}, nil))
	port, err := wire.Listen(ctx, wire.Options{Address: x.address, Network: x.network, Log: logger})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, port.Close()) }()
	o := join.Options{Port: port, Name: x.name, Nodes: x.nodes, Folder: x.folder, Log: logger, Verify: pebblekv.VerifyExcept}
	o.Problem = func(kind, text string) { x.problems.Store(kind, text) }
	if x.options != nil {
		x.options(&o)
	}
	node, err := join.Open(o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, node.Close()) }()
	x.node = node
	close(x.begun)
	for {
		if err := node.Enter(ctx); err != nil {
			return err
		}
		if err := x.serve(ctx, port, node, logger); !errors.Is(err, join.ErrAnew) {
			return err
		}
	}
}

// member returns the node once it has begun.
func (x *process) member() *join.Node {
	select {
	case <-x.begun:
	case <-x.ended:
		x.t.Fatalf("%s: %v", x.name, x.err)
	}
	return x.node
}

// logs returns the groups, none while the node does not run.
func (x *process) logs() map[uint16]*log.Group {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.groups
}

// serve is a node's life with one store.
func (x *process) serve(ctx context.Context, port *wire.Port, node *join.Node, logger *slog.Logger) (err error) {
	store, err := pebblekv.Open(node.StoreFolder(), pebblekv.Options{Reserve: -1})
	if err != nil {
		return node.Mend(ctx, err)
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	if err := node.Take(store, func() (uint64, error) { return 100, nil }); err != nil {
		return err
	}
	var peers *wire.Peers
	o := x.log
	o.ID, o.Store, o.Logger = node.ID(), store, logger
	o.Send = func(to uint64, frame []byte) { peers.Send(to, frame) }
	host, err := log.Open(o)
	if err != nil {
		return err
	}
	defer host.Close()
	peers, err = wire.OpenPeers(port, wire.PeersOptions{Cluster: node.Cluster(), ID: node.ID(), Receive: host.Receive})
	if err != nil {
		return err
	}
	defer peers.Close()
	groups := map[uint16]*log.Group{}
	for _, id := range []uint16{join.GroupSamples, join.GroupValues} {
		if groups[id], err = host.Group(id, rows{store, id}); err != nil {
			return node.Mend(ctx, err)
		}
	}
	x.mu.Lock()
	x.groups, x.store = groups, store
	x.mu.Unlock()
	defer func() {
		x.mu.Lock()
		x.groups, x.store = nil, nil
		x.mu.Unlock()
	}()
	running, stop := context.WithCancel(context.Background())
	var releasing sync.WaitGroup
	defer releasing.Wait()
	for _, g := range groups {
		releasing.Go(func() { // all that is applied is in the store
			for running.Err() == nil {
				g.Release(g.Status().Applied)
				time.Sleep(50 * time.Millisecond)
			}
		})
	}
	driven := make(chan error, 1)
	go func() { driven <- host.Run(running) }()
	err = node.Run(ctx, join.Parts{
		Store: store, Peers: peers, Groups: groups, Damaged: x.damaged,
		Found: func(err error) { x.known.Store(new(err.Error())) },
	})
	stop()
	return errors.Join(err, <-driven)
}

// write proposes an entry in both groups, wherever their leaders are.
func write(t *testing.T, all []*process, data string) {
	t.Helper()
	for _, id := range []uint16{join.GroupSamples, join.GroupValues} {
		eventually(t, fmt.Sprintf("write %s to group %d", data, id), func() error {
			err := errors.New("nobody leads")
			for _, x := range all {
				g := x.logs()[id]
				if g == nil {
					continue
				}
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				_, err = g.Propose(ctx, []byte(data), nil)
				cancel()
				if err == nil {
					return nil
				}
			}
			return err
		})
	}
}

// holds makes sure that a process has the entries.
func (x *process) holds(t *testing.T, data ...string) {
	t.Helper()
	eventually(t, x.name+" has all entries", func() error {
		x.mu.Lock()
		defer x.mu.Unlock()
		if x.store == nil {
			return errors.New("it does not run")
		}
		for _, id := range []uint16{join.GroupSamples, join.GroupValues} {
			for _, d := range data {
				if _, err := x.store.Get(rowKey(id, d)); err != nil {
					return fmt.Errorf("group %d: %s: %w", id, d, err)
				}
			}
		}
		return nil
	})
}

// voting makes sure that the groups of a process have so many voters and learners.
func (x *process) voting(t *testing.T, voters, learners int) {
	t.Helper()
	eventually(t, fmt.Sprintf("%s knows %d voters and %d learners", x.name, voters, learners), func() error {
		groups := x.logs()
		if groups == nil {
			return errors.New("it does not run")
		}
		for id, g := range groups {
			count := map[log.Role]int{}
			for _, m := range g.Status().Members {
				count[m.Role]++
			}
			if count[log.Voter] != voters || count[log.Learner] != learners {
				return fmt.Errorf("group %d: %+v", id, g.Status().Members)
			}
		}
		return nil
	})
}

func eventually(t *testing.T, what string, check func() error) {
	t.Helper()
	var err error
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if err = check(); err == nil {
			return
		}
	}
	t.Fatalf("%s: %v", what, err)
}

// tables makes the store of a node that has run alone, of several files.
func (p *place) tables(t *testing.T, n, bytes int) {
	t.Helper()
	p.single(t, "old")
	store, err := pebblekv.Open(filepath.Join(p.folder, "store"), pebblekv.Options{Reserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	content := make([]byte, bytes)
	random := rand.NewChaCha8([32]byte{})
	for i := range n {
		_, _ = random.Read(content)
		table, err := store.NewTable()
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(table.Set(fmt.Appendf(nil, "Y%03d", i), content), table.Finish(), store.Ingest(t.Context(), []kv.Table{table})); err != nil {
			t.Fatal(err)
		}
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
}

// single makes the store of a node that has run alone.
func (p *place) single(t *testing.T, data ...string) {
	t.Helper()
	store, err := pebblekv.Open(filepath.Join(p.folder, "store"), pebblekv.Options{Reserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	var b kv.Batch
	for _, d := range data {
		for _, id := range []uint16{join.GroupSamples, join.GroupValues} {
			b.Set(rowKey(id, d), []byte{1})
		}
	}
	if err := errors.Join(store.Apply(&b, kv.Sync), store.Close()); err != nil {
		t.Fatal(err)
	}
}

func shuffled(all []*place) []*place {
	random := rand.New(rand.NewPCG(1, 2))
	random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}
