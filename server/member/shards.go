package member

import (
	"cmp"
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/replica"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/replica/relay"
	"github.com/varve-db/varve/shard/move"
	"github.com/varve-db/varve/tenant"
)

// unheardAfter is how long a node may miss its heartbeats until calls give it up.
const unheardAfter = 2500 * time.Millisecond

// Shards is how a member knows and reaches all shards, its own among them.
type Shards struct {
	*directory.Directory
	Client  *call.Client
	Server  *call.Server
	Leaders *relay.Leaders

	regaining time.Time // since when; see regain.go

	keys    Keys             // see back.go
	tenants *tenant.Registry // see regain.go
	// TakeArchive gives the first shard the catalog of a shard that is ahead. It is set before Run, or stays nil.
	TakeArchive func(context.Context, placement.Number) error
	mover       *move.Mover                   // see shardmoves.go
	redis       atomic.Pointer[func() string] // see keyspaces.go

	process atomic.Uint64 // see regions.go
	hints   atomic.Pointer[func(*cluster.Hints)]
}

// AddHints lets add complete each heartbeat. It must not block.
func (s *Shards) AddHints(add func(*cluster.Hints)) { s.hints.Store(&add) }

// Shards may be called once Take has returned.
func (m *Member) Shards() *Shards { return m.shards }

// InFirstShard reports whether this node is of the first shard. A single node is.
func (m *Member) InFirstShard() bool { return m == nil || m.shards.InFirstShard() }

// Replica returns this node's copy of its shard's samples.
func (m *Member) Replica() *replica.Replica { return m.samples }

// applyingMap adds the rows that change together with the map.
func (m *Member) applyingMap(before, after *placement.Map, b *kv.Batch) error {
	m.samples.NoteNewShards(before, after, b)
	return m.shards.mover.Applying(before, after, b)
}

func (m *Member) openShards() error {
	m.samples.KeepDeletionsIn(m.store)
	d, err := directory.Open(m.store, directory.Options{
		Shard: m.node.Shard(), ID: m.node.Cluster(), Propose: m.samples.Propose, Applying: m.applyingMap, Repeat: m.repeat,
	})
	if err != nil {
		return err
	}
	d.Hear(m.node.Map())
	m.withholdAtStart(d)
	if join.Fences(d.Newest(), d.Shard()) {
		d.Renew(m.lease(d, time.Time{}))
	}
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := m.port.Dial(ctx, address, call.Protocol)
		if err == nil {
			_ = endOnDeadPath(conn) // The connection also works where a sandbox refuses the options.
		}
		return conn, err
	}
	m.shards = &Shards{
		Directory: d,
		Client:    call.NewClient(call.Options{Directory: d, Dial: dial, Replicas: m.replicas, Registerer: m.options.Registerer}),
		Server:    call.NewServer(d, m.group(join.GroupSamples), m.group(join.GroupValues)),
	}
	m.shards.Leaders = relay.NewLeaders(d, m.shards.Client, m.shards.Server, m.group(join.GroupValues))
	methodListing.Serve(m.shards.Server, m.serveListing)
	methodStanding.Serve(m.shards.Server, m.serveStanding)
	return nil
}

func (m *Member) applyMap(e *log.Entry, body []byte) (any, error) { return m.shards.Apply(e, body) }

// serveCalls also keeps the lease under which this node serves them.
func (m *Member) serveCalls(ctx context.Context) error {
	var renewing sync.WaitGroup
	defer renewing.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	renewing.Go(func() { m.node.KeepContact(ctx, m.shards.Directory, m.lease) })
	return m.shards.Server.Run(ctx, m.port.Accept(call.Protocol))
}

// OutOfSpace reports whether this node leads a shard that lacks the disk space to take samples.
func (m *Member) OutOfSpace() bool { return m.samples.Log().Room() != nil }

// Heard returns the nodes that the gossip knows, of all shards.
func (m *Member) Heard() []cluster.Member {
	if members := m.gossip.Load(); members != nil {
		return members.List()
	}
	return nil
}

// heardInShard is Heard without the spares, the nodes of other shards, and those that were replaced.
func (m *Member) heardInShard() []cluster.Member {
	own := uint16(m.node.Shard())
	known := m.node.Map()
	return slices.DeleteFunc(m.Heard(), func(h cluster.Member) bool { return h.Place.Number() != own || known.Replaced(h.Name) != nil })
}

// replicas implements call.Options.Replicas. What a node says of itself counts more than the map.
func (m *Member) replicas(number placement.Number) []call.Replica {
	shard := m.shards.Newest().Shard(number)
	if shard == nil {
		return nil
	}
	// The map lacks this shard's nodes if the cluster has never grown, or if the shard was reset or restored.
	if number == m.shards.Shard() && (len(shard.Nodes) == 0 || m.shards.Unlisted()) && m.running.Load() != nil {
		shard = &placement.Shard{Nodes: m.shardNodes(nil)}
	}
	heard := m.Heard()
	now := m.options.Now()
	zone := ""
	replicas := make([]call.Replica, len(shard.Nodes))
	for i, n := range shard.Nodes {
		replicas[i] = call.Replica{Node: n, Self: n.Name == m.name, Silent: n.Name != m.name}
	}
	for _, h := range heard {
		if h.Name == m.name {
			zone = h.Place.Zone
		}
		i := slices.IndexFunc(shard.Nodes, func(n placement.Node) bool { return n.Name == h.Name })
		if i >= 0 && h.Place.Number() == uint16(number) {
			replicas[i].Address = h.Address
			replicas[i].Leads = h.Hints.Leads
			replicas[i].Silent = now.Sub(h.Heard) >= unheardAfter && h.Name != m.name
		}
	}
	distance := func(r call.Replica) int {
		return slices.Index([]bool{r.Self, !r.Silent && r.Zone == zone, !r.Silent, true}, true)
	}
	// Nodes start at different replicas, so that their reads spread.
	if own := slices.IndexFunc(heard, func(h cluster.Member) bool { return h.Name == m.name }); own > 0 && len(replicas) > 0 {
		replicas = slices.Concat(replicas[own%len(replicas):], replicas[:own%len(replicas)])
	}
	slices.SortStableFunc(replicas, func(a, b call.Replica) int { return cmp.Compare(distance(a), distance(b)) })
	return replicas
}
