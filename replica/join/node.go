package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/varve-db/varve/cluster/aside"
	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/internal/invariant"
	"github.com/varve-db/varve/kv"
)

// Protocol is that of the nodes' own requests on the port of cluster/wire.
const Protocol = "varve-nodes"

// The groups that a cluster is founded with: GroupSamples holds samples, tenants,
// deletions and retention, GroupValues what /kv/v1 stores.
const (
	GroupSamples uint16 = 1
	GroupValues  uint16 = 2
)

const (
	rateDefault = 50 << 20
	copiesMax   = 2 // nodes that copy the store at a time

	joiningFolder  = "joining"
	replacedFolder = "replaced"
	copiesFolder   = "copies"
	keptPrefix     = "kept-"
)

// ErrAnew means that the node may not go on with its store: it was lost or put back from
// a backup, or the logs no longer have what it lacks. Close what uses the store and call
// Enter again, which copies another.
var ErrAnew = errors.New("this node needs a new copy of its store")

// ErrRemoved means that the node is no member any more: it was removed, or another node has
// taken its name and place. Its store stays as it is.
var ErrRemoved = errors.New("this node was removed from its cluster, or another node of its name has taken its place: " +
	"to come back, start it with an empty folder; to go on with its data, run varve cluster reset")

// Options are who a node is, and whom it asks.
type Options struct {
	Port *wire.Port
	// Name is this node's alone. One that comes with the name of a dead member takes its
	// place if its folder is empty, see name.go.
	Name string
	// Address is that of the port, as others dial it. Default: what the port listens on,
	// or, if that is any address, the one among Nodes that leads here.
	Address string
	// Nodes are the addresses of the nodes that make up the cluster at first, each once,
	// this one among them. A node that comes later needs one that answers.
	Nodes []string
	// Folder is the node's, and Store the name of the store's folder in it; default: store.
	Folder, Store string

	// CopyRate is how many bytes a second this node sends to those that copy its store,
	// all together; default 50 MiB, below 0: no limit.
	CopyRate int64

	// Verify checks each block of the store in a folder, and reports damage as kv.ErrCorrupt.
	// It calls sound before each table, and skips the table after true.
	// Free returns the free bytes of a folder's disk. Without them nothing is checked.
	Verify func(ctx context.Context, folder string, sound func(table string) bool) error
	Free   func(folder string) (uint64, error)
	// Read calls look with the store in a folder, and changes nothing there. Without it only other nodes know which names are taken.
	Read func(folder string, look func(kv.Reader) error) error
	// Aside takes the stores that the node gives up; default: a shelf in Folder that removes none.
	Aside *aside.Shelf
	// Problem publishes a problem of this node; an empty text withdraws it.
	Problem func(kind, text string)
	// Level is cluster.Level. A node with a lower one is not admitted.
	Level uint32
	// MayCopy is called before Enter copies a store. An error ends Enter. It may be nil.
	MayCopy func(context.Context) error
	// Shards says which shard the node may enter.
	Shards ShardOptions
	// MachineNow is the clock without corrections, which other nodes compare with theirs. It may be nil.
	MachineNow func() time.Time

	Now    func() time.Time // default: time.Now
	Random func() uint64    // default: the system's
	Log    *slog.Logger     // default: none
}

func (o Options) withDefaults() (Options, error) {
	if o.Port == nil || o.Name == "" || len(o.Name) > nameBytesMax || o.Folder == "" {
		return o, fmt.Errorf("a node of a cluster needs a port, a folder, and a name of at most %d bytes", nameBytesMax)
	}
	if len(o.Nodes) > nodesMax {
		return o, fmt.Errorf("%d nodes are named, the limit is %d", len(o.Nodes), nodesMax)
	}
	if at, err := netip.ParseAddrPort(o.Port.Addr().String()); err != nil || !at.Addr().IsUnspecified() {
		o.Address = cmp.Or(o.Address, o.Port.Addr().String())
	}
	o.Store = cmp.Or(o.Store, "store")
	o.CopyRate = cmp.Or(o.CopyRate, rateDefault)
	if o.Shards.Heard == nil {
		o.Shards.Heard = func() []Heard { return nil }
	}
	if o.MayCopy == nil {
		o.MayCopy = func(context.Context) error { return nil }
	}
	if o.Problem == nil {
		o.Problem = func(string, string) {}
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Random == nil {
		o.Random = rand.Uint64
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Aside == nil {
		o.Aside = aside.Open(aside.Options{Folder: o.Folder, Now: o.Now, Log: o.Log})
	}
	return o, nil
}

// Node is this node on its way into its cluster, and in it.
type Node struct {
	o      Options
	life   string // tells processes of one name apart
	rate   *rate.Limiter
	copies chan struct{} // has an element for each store that is being copied from here
	server *http.Server
	client *http.Client

	hadAddress atomic.Bool // an interface of this machine has had the node's address

	// shunned has, by life, when a member sent a damaged copy. It belongs to Enter or CopyAnew.
	shunned map[string]time.Time

	ended chan struct{} // the server has
	close func() error

	running sync.WaitGroup // requests of others

	mu       sync.Mutex
	leaving  bool // no further request is taken
	identity identity
	address  string // as others dial it; empty: not known yet
	store    storeState
	parts    *Parts // while Run does
	repair   repair
	place    place
	progress Progress
	said     struct { // in the log
		waiting string
		at      time.Time
	}
}

// storeState is what a node has found in its store.
type storeState struct {
	data     bool  // It has content.
	complete int64 // as in its membership
}

// Progress says what a node waits for on its way into the cluster.
type Progress struct {
	// Waiting says for what or whom, in words; empty: for nothing.
	Waiting string `json:"waiting,omitempty"`
	// From is the address of the member whose store is copied. Done and Total are bytes,
	// 0 before anything is known.
	From  string `json:"from,omitempty"`
	Done  int64  `json:"done,omitempty"`
	Total int64  `json:"total,omitempty"`
	// Unverified is what the node has yet to verify, once it has received all.
	Unverified int64 `json:"unverified,omitempty"`
	// SecondsLeft estimates the rest of the transfer, and then of the verification; 0: unknown.
	SecondsLeft int64 `json:"seconds_left,omitempty"`
}

// Open reads who this node is and begins to answer others. It opens no store.
func Open(o Options) (*Node, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(o.Folder, 0o750); err != nil {
		return nil, fmt.Errorf("make the data folder: %w", err)
	}
	n := &Node{
		o: o, life: strconv.FormatUint(o.Random(), 36), copies: make(chan struct{}, copiesMax),
		address: o.Address, rate: rate.NewLimiter(rate.Inf, chunkBytes), ended: make(chan struct{}),
		shunned: map[string]time.Time{},
	}
	if o.CopyRate > 0 {
		n.rate.SetLimit(rate.Limit(o.CopyRate))
	}
	if n.identity, err = readIdentity(o.Folder); err != nil {
		return nil, err
	}
	n.close = sync.OnceValue(n.stopServing)
	n.mendIdentity()
	if err := n.look(); err != nil {
		return nil, err
	}
	n.recallPlace()
	// What a process that was killed had begun to send.
	if err := os.RemoveAll(filepath.Join(o.Folder, copiesFolder)); err != nil {
		return nil, fmt.Errorf("remove old copies: %w", err)
	}
	n.place.opened = o.Now()
	n.client = newClient(o.Port)
	n.server = n.newServer()
	requests := plainListener{o.Port.Accept(Protocol)}
	go func() {
		defer close(n.ended)
		// It returns when the listener is closed, by Close or with the port.
		_ = n.server.Serve(requests)
	}()
	return n, nil
}

// look finds out whether the store has content.
func (n *Node) look() error {
	found, err := os.ReadDir(n.StoreFolder())
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("look for a store: %w", err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.store.data = len(found) > 0
	return nil
}

// StoreFolder is where the store lies.
func (n *Node) StoreFolder() string { return filepath.Join(n.o.Folder, n.o.Store) }

// Cluster returns the id of the cluster, which is known once Enter has returned.
func (n *Node) Cluster() string { return n.known().Cluster }

// ID returns the Raft id of this life of the store.
func (n *Node) ID() uint64 { return n.known().ID }

// Complete reports whether the node may take writes. One that has founded a cluster
// without data may not until all named nodes have a copy: else a lost disk would lose
// what was acknowledged.
func (n *Node) Complete() bool { return !n.known().Fresh }

// CompleteAt returns a time at which the store had all that the cluster had acknowledged. It lasts over
// a restart, and is zero if there is none.
func (n *Node) CompleteAt() time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.store.complete == 0 {
		return time.Time{}
	}
	return time.UnixMilli(n.store.complete).Add(-silentAfter) // The leader may have been silent for so long.
}

// Progress returns what the node waits for.
func (n *Node) Progress() Progress {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.progress
}

func (n *Node) known() identity {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.identity
}

// become writes who the node is from now on.
func (n *Node) become(i identity) error {
	old := n.known()
	i.Shard = further(n.Shard())
	invariant.Check(i.Stage != stageMember || i.ID == old.ID, "a member never takes another Raft id, or one that it gave up", old.ID, i.ID)
	if err := i.write(n.o.Folder); err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.identity = i
	return nil
}

// Renounce gives up the identity of this life of the store, for instance after
// log.ErrForgotten. It returns ErrAnew, or why that could not be written.
func (n *Node) Renounce(reason string) error {
	if n.known().Diverged != "" {
		return fmt.Errorf("%s: %w", reason, errDiverged)
	}
	return n.renounce(reason, "")
}

// renounce is Renounce for a node that has fetched a copy of source, if that is not empty.
func (n *Node) renounce(reason, source string) error {
	i := n.known()
	n.o.Log.Warn("this node needs a new copy of its store", "reason", reason, "raft_id", i.ID)
	if err := n.become(identity{Stage: stageJoining, Cluster: i.Cluster, Name: n.o.Name, Source: source}); err != nil {
		return err
	}
	return fmt.Errorf("%w: %s", ErrAnew, reason)
}

// Close ends the answers to other nodes, copies with them.
func (n *Node) Close() error { return n.close() }

func (n *Node) stopServing() error {
	n.mu.Lock()
	n.leaving = true
	n.mu.Unlock()
	err := n.server.Close() // which ends the requests' contexts
	<-n.ended
	n.running.Wait()
	n.client.CloseIdleConnections()
	return err
}
