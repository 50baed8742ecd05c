package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/aside"
	"github.com/varve-db/varve/cluster/clock"
	"github.com/varve-db/varve/cluster/entry"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/strong"
	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/replica"
	"github.com/varve-db/varve/replica/compare"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/replica/reclaim"
	"github.com/varve-db/varve/replica/repair"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

// Options are what a member gets of its node.
type Options struct {
	config.Cluster
	Folder     string // storage.path
	HTTP       string // address of the listener for clients
	Version    string
	Now        func() time.Time
	Clock      *clock.Clock // the one behind Now; only Enter needs it
	Random     func() uint64
	Network    wire.Network
	Log        *slog.Logger
	Registerer prometheus.Registerer
	Damage     *repair.Queue
	Aside      *aside.Shelf
	Memory     *memory.Pool
	Disk       func(folder string) (used, total int64)
	Download   func(context.Context, join.Download) error // of a shard from a backup
	Entering   func(*Member)                              // gets the member while it still waits for others; its Status can be asked
	// Restored returns the first start of the store after its last restore, from Run on. It may be nil.
	Restored func() time.Time
}

// Member is this node in its cluster.
type Member struct {
	options Options
	name    string
	port    *wire.Port
	node    *join.Node
	samples *replica.Replica

	store  kv.Engine
	known  *tenant.Registry
	peers  *wire.Peers
	host   *log.Host
	values *strong.Store
	gossip atomic.Pointer[cluster.Members] // A spare has it before Run.

	settings settings // see settings.go
	board    board    // see problems.go
	comparer *compare.Comparer
	mending  mending // see damage.go
	keys     keysPart
	shards   *Shards          // see shards.go
	catalog  *catalog.Catalog // see archive.go

	leading leading // see group.go
	running atomic.Pointer[running]
	needed  func() bool // see copyanew.go
	// completeAtStart is when the last process of this node last had a leader, or zero.
	completeAtStart time.Time
}

// Enter makes this node a member of its cluster. It waits for other nodes as long as it has
// to; Progress says for what. Until Close the port is taken.
func Enter(ctx context.Context, o Options) (m *Member, err error) {
	name := o.Name
	if name == "" {
		if name, err = os.Hostname(); err != nil {
			return nil, fmt.Errorf("find this node's name: %w (say it with cluster.name)", err)
		}
	}
	credentials := wire.Credentials{SecretFile: o.SecretFile, CertFile: o.CertFile, KeyFile: o.KeyFile, CAFile: o.CAFile}
	m = &Member{options: o, name: name}
	m.port, err = wire.Listen(ctx, wire.Options{
		Address: o.Listen, Credentials: credentials, MayDial: m.checkAddress, Network: o.Network, Now: o.Now, Log: o.Log,
	})
	if err != nil {
		return nil, err
	}
	if len(o.Nodes()) == 2 {
		o.Log.Warn("a cluster of two nodes survives the loss of the second only: name a third one in cluster.join to survive any")
	}
	m.leading.init(m)
	defer func() {
		if err != nil {
			err = errors.Join(err, m.Close())
		}
	}()
	if err := m.checkReleases(ctx); err != nil {
		return m, err
	}
	m.samples = m.newSamples()
	rate := int64(o.CopyRate)
	rate = cmp.Or(rate, -1) // no limit
	m.node, err = join.Open(join.Options{
		Port: m.port, Name: name, Address: m.given(), Nodes: o.Nodes(), Folder: o.Folder, Store: config.StoreFolder,
		CopyRate: rate, Now: o.Now, MachineNow: o.Clock.Machine, Random: o.Random, Log: o.Log,
		Verify: pebblekv.VerifyExcept, Read: readStore, Free: pebblekv.FreeBytes, Problem: m.SetProblem, Level: cluster.Level,
		Shards: m.shardOptions(), Aside: o.Aside, MayCopy: m.checkReleases,
	})
	if err != nil {
		return m, err // for the deferred Close
	}
	o.Damage.Handle(repair.Store, m.copyAnew)
	o.Entering(m)
	if err := m.node.Enter(ctx); err != nil {
		return m, err
	}
	o.Clock.Compare(ctx, m.node) // The store opens with the right time.
	return m, nil
}

func (m *Member) newSamples() *replica.Replica {
	return replica.New(replica.Options{Log: m.options.Log, Others: map[entry.Kind]func(*log.Entry, []byte) (any, error){
		entry.Registration: m.register, entry.Settings: m.settle, entry.Rows: m.applyRows, entry.Adopt: m.applyAdopt,
		entry.KeyMap: m.applyMap, entry.Archive: ArchiveOf(m).apply,
	}, Turning: map[entry.Kind]func(*log.Entry, []byte) (any, error){
		entry.Map: m.applyMap,
	}})
}

// given is the address that the settings name for this node, with a port; empty: none.
func (m *Member) given() string {
	o := &m.options
	if _, _, err := net.SplitHostPort(o.Address); err == nil || o.Address == "" {
		return o.Address
	}
	_, port, _ := net.SplitHostPort(m.port.Addr().String())
	return net.JoinHostPort(o.Address, port)
}

// Take makes sure that store is this member's. It calls last, for a store that has been of
// one node until now, which leaves nothing in its log and returns its last epoch.
func (m *Member) Take(store kv.Engine, last func() (epoch uint64, err error)) error {
	m.store = store
	err := m.node.Take(store, last)
	if err == nil {
		err = m.readSettings()
	}
	if err == nil {
		err = m.openShards()
	}
	if err == nil {
		m.catalog, err = catalog.Open(store)
	}
	if err != nil {
		return err
	}
	m.completeAtStart = m.node.CompleteAt()
	o := &m.options
	opened := make(chan struct{}) // frames may come before there is a host
	m.peers, err = wire.OpenPeers(m.port, wire.PeersOptions{
		Cluster: m.node.Cluster(), ID: m.node.ID(), Log: o.Log, Registerer: o.Registerer,
		Receive: func(from uint64, frame []byte) {
			if sleep.Ended(opened) && !m.refusesID(from) {
				m.host.Receive(from, frame)
			}
		},
	})
	if err != nil {
		return err
	}
	send := func(to uint64, frame []byte) {
		if !m.refusesID(to) {
			m.peers.Send(to, frame)
		}
	}
	m.host, err = log.Open(log.Options{
		ID: m.node.ID(), Store: store, Send: send, Now: o.Now, Random: o.Random, Logger: o.Log, Registerer: o.Registerer,
		Shard: strconv.Itoa(int(m.node.Shard())),
	})
	close(opened)
	return err
}

// Mend decides what becomes of a store that cannot be used because of cause: join.ErrAnew,
// and the node copies another one, or cause itself.
func (m *Member) Mend(ctx context.Context, cause error) error { return m.node.Mend(ctx, cause) }

// Samples is the log for the database.
func (m *Member) Samples() tsdb.SharedLog { return m.samples }

// Open has the logs go on, the samples' into db, which is not ready before Recovered has
// returned. It returns the store of the generic keyspaces.
func (m *Member) Open(db *tsdb.DB, known *tenant.Registry) (*strong.Store, error) {
	m.known = known
	m.comparer = m.newComparer(db)
	err := errors.Join(m.openMending(db), m.openMoves(db))
	if err != nil {
		return nil, err
	}
	if m.values, err = strong.Open(m.host, join.GroupValues, m.store); err != nil {
		return nil, err
	}
	if err := m.samples.Open(m.host, db); err != nil {
		return nil, err
	}
	m.leading.open(m)
	return m.values, m.openKeys()
}

// Run keeps the node in its cluster until ctx ends. An error means that it cannot go on:
// join.ErrAnew, that it may after another Enter.
func (m *Member) Run(ctx context.Context) error {
	o := &m.options
	members, err := m.gossipAsMember(ctx)
	if err != nil {
		return err
	}
	m.running.Store(&running{since: o.Now()})
	ctx, end := context.WithCancel(ctx)
	defer end()
	var all sync.WaitGroup
	large := reclaim.LargeValues{
		Cluster: m.node.Cluster(), Port: m.port, Store: m.store, Keys: m.values.Group(), Log: o.Log,
		Leader: func() string { return m.group(join.GroupValues).View().Address },
	}
	jobs := []func(context.Context) error{m.samples.Run, m.duties, m.report, m.compare, m.repair, large.Run, m.keepKeys}
	jobs = append(jobs, m.awaitComplete, m.followFounder, m.confirm, m.probe, m.serveCalls, m.keepListed, m.keepTime)
	jobs = append(jobs, m.shards.Leaders.Run, m.shards.mover.Run, m.yieldToSuccessor)
	failed := make(chan error, len(jobs))
	for _, run := range jobs {
		all.Go(func() { failed <- run(ctx) })
	}
	err = <-failed // nil only when ctx has ended
	end()
	// The logs stand still by now, and a call may wait for them without a deadline. The close reports any error.
	stuck := time.AfterFunc(barrierMax, func() { _ = m.Stop() })
	all.Wait()
	stuck.Stop()
	if m.diverged() == nil { // the others forget the problems of a node that leaves
		err = errors.Join(err, members.Leave())
	}
	return errors.Join(err, members.Close())
}

// Drive runs the logs until ctx ends, or the store fails.
func (m *Member) Drive(ctx context.Context) error {
	if err := m.host.Run(ctx); err != nil {
		return m.Mend(ctx, err)
	}
	return nil
}

func (m *Member) duties(ctx context.Context) error {
	return m.node.Run(ctx, m.parts())
}

// book has the addresses of members. What they say of themselves now counts more than what the
// logs know: after a move of all nodes no log goes on before they reach each other.
type book struct{ m *Member }

// Set implements join.Book.
func (b book) Set(id uint64, address string) {
	for _, other := range b.m.Heard() {
		if other.RaftID == id && other.State == cluster.Up {
			address = other.Address
		}
	}
	b.m.peers.Set(id, address)
}

// Remove implements join.Book.
func (b book) Remove(id uint64) { b.m.peers.Remove(id) }

// Logs returns both logs, from Open on.
func (m *Member) Logs() map[uint16]*log.Group {
	return map[uint16]*log.Group{join.GroupSamples: m.samples.Log(), join.GroupValues: m.values.Group()}
}

// report tells the others each second how far this node is.
func (m *Member) report(ctx context.Context) error {
	limits := memoryLimits{}
	var seen symptoms
	for range sleep.Ticks(ctx, time.Second) {
		figures := cluster.Figures{Applied: map[uint16]uint64{}}
		m.samples.FitReplicas(limits.smallest(m.name, m.samples.Log().Status().Members, m.heardInShard()))
		figures.Hints = cluster.Hints{Leads: m.Leads(join.GroupSamples), Map: m.shards.Logged().Revision}
		figures.Hints.Process = m.shards.process.Load()
		figures.Hints.MemoryLimit = m.options.Memory.Limit()
		figures.Hints.ClockSkew = m.options.Clock.Skew()
		figures.Hints.DiskSpare, _ = m.store.Disk().Spare()
		m.hintAtRedis(&figures.Hints)
		if add := m.shards.hints.Load(); add != nil {
			(*add)(&figures.Hints)
		}
		for id, g := range m.Logs() {
			s := g.Status()
			figures.Applied[id], figures.Full = s.Applied, s.Full
		}
		figures.Hints.Reopened = m.samples.Reopened()
		if figures.Horizon = m.samples.Horizon(); figures.Full {
			m.overtake()
		}
		m.running.Load().note(m.committed())
		m.diagnose(&seen)
		m.reportTooOld()
		if err := m.gossip.Load().Report(figures); err != nil {
			m.options.Log.Warn("could not send statistics to other nodes", "error", err)
		}
	}
	return nil
}

// overtake drops what the other members have dropped: on a full disk the log may stand still
// before it gets to that.
func (m *Member) overtake() {
	members := m.samples.Log().Status().Members
	for _, other := range m.heardInShard() {
		if slices.ContainsFunc(members, func(s log.MemberStatus) bool { return s.ID == other.RaftID }) {
			m.samples.Overtake(other.Horizon, other.Hints.Reopened)
		}
	}
}

// Stop ends what waits for the logs, before the database is closed.
func (m *Member) Stop() error {
	m.samples.Close()
	if m.host == nil {
		return nil
	}
	return m.host.Close()
}

// Close ends the connections.
func (m *Member) Close() error {
	errs := []error{m.leaveAsSpare()}
	if m.node != nil {
		errs = append(errs, m.node.Close())
	}
	m.leading.close()
	if m.shards != nil {
		m.shards.Client.Close()
	}
	if m.peers != nil {
		errs = append(errs, m.peers.Close())
	}
	return errors.Join(append(errs, m.port.Close())...)
}

// register applies the registration of a tenant.
func (m *Member) register(e *log.Entry, body []byte) (any, error) {
	var b kv.Batch
	e.Mark(&b)
	return nil, m.known.Follow(body, &b)
}

// Share implements tenant.Options.Share: the leader adds the registration to the log.
func (m *Member) Share(_ string, registration []byte) error {
	ctx, cancel := context.WithTimeout(context.Background(), shareMax)
	defer cancel()
	_, err := m.samples.Propose(ctx, append(entry.Begin(nil, entry.Registration), registration...), nil)
	return err
}

// shareMax is how long a new tenant may take.
const shareMax = 5 * time.Second
