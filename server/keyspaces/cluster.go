package keyspaces

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/api/redis"
	"github.com/varve-db/varve/keys/unit"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/listener"
)

const (
	// clusterProtocol names the connections that a replica relays to its master. They begin, after the
	// greeting of listener.Relay, with u16 length | the replica's name.
	clusterProtocol = "varve-resp-cluster"
	// shardsAge is how long the masters and replicas are used before they are looked up again.
	shardsAge = 50 * time.Millisecond
	// wantPause follows an attempt to have the map split the database.
	wantPause = time.Second
)

var clusterUnit = placement.Name{Kind: placement.Redis}

// clusterPort is the listener for clients of Redis Cluster. The leader of a shard's keyspaces is its
// master. The other nodes relay their clients to it, and it answers them as a replica would.
type clusterPort struct {
	service  *Service
	units    *unit.Catalog
	listener *listener.Port
	toMaster listener.Relay
	self     redis.Node // without a host if the settings name none
	known    atomic.Pointer[knownShards]
	inbox    inbox
}

type knownShards struct {
	byMap  *placement.Map
	at     time.Time
	shards []redis.Shard
}

func (s *Service) openCluster(ctx context.Context, units *unit.Catalog) error {
	o := &s.options
	port, err := s.openPort(ctx, "Redis Cluster", o.ClusterListen)
	if err != nil {
		return err
	}
	s.own = o.Member.Group(join.GroupValues)
	c := &clusterPort{service: s, units: units, listener: port}
	c.toMaster = listener.Relay{Section: "redis", Gate: o.Gate, Group: s.own, Protocol: clusterProtocol}
	c.self = c.configured()
	if m := o.Member; m != nil {
		m.AdvertiseRedis(func() string { return net.JoinHostPort(c.advertised().Host, strconv.Itoa(c.self.Port)) })
		m.Shards().Server.Handle(methodPublish, call.Method{Serve: c.serveMessages})
	}
	s.cluster = c
	return nil
}

// advertised returns this member as clients are to reach it. A member may learn its address after its start,
// and DHCP may change that address.
func (c *clusterPort) advertised() redis.Node {
	self := c.self
	if self.Host == "" {
		self.Host, _ = config.SplitAdvertised(c.service.options.Member.Address())
	}
	return self
}

// configured returns this node as the settings describe it.
func (c *clusterPort) configured() redis.Node {
	o := &c.service.options
	self := redis.Node{Name: "varve"}
	bound := listener.AddrPort(c.listener.Listener().Addr())
	self.Host, self.Port = config.SplitAdvertised(o.Advertise)
	self.Port = cmp.Or(self.Port, int(bound.Port()))
	if self.Host == "" && !bound.Addr().IsUnspecified() {
		self.Host = bound.Addr().String()
	}
	if o.Member != nil {
		self.Name = o.Member.Name()
	}
	return self
}

func (c *clusterPort) run(ctx context.Context, running *sync.WaitGroup) {
	most := c.service.options.ClientsMax + spareConnections
	running.Go(func() { listener.Accept(ctx, c.listener.Listener(), most, c.serveClient) })
	if m := c.service.options.Member; m != nil {
		running.Go(func() { listener.Accept(ctx, m.Door(clusterProtocol), most, c.serveReplica) })
	}
}

// serveClient answers a client as a master, or relays it to this shard's.
func (c *clusterPort) serveClient(ctx context.Context, conn net.Conn) {
	conn, ok := admit(ctx, c.listener, conn)
	if !ok {
		return
	}
	err := lead.Do(ctx, c.service.own, leaderWait, func(v lead.View) (again bool, err error) {
		if t := c.service.open(v); t != nil {
			t.Server.ServeClusterConn(ctx, conn, "")
			return false, nil
		}
		if v.Address == "" {
			return true, c.service.obstacle(c.service.own)
		}
		name := append(binary.BigEndian.AppendUint16(nil, uint16(len(c.self.Name))), c.self.Name...)
		err = c.toMaster.Forward(ctx, prefixedConn{conn, io.MultiReader(bytes.NewReader(name), conn)}, v)
		return err != nil, err
	})
	if errors.Is(err, lead.ErrNoDoor) {
		err = errors.New("the master of this shard accepts no clients: redis.cluster-listen has to be set on all nodes")
	}
	if err != nil && ctx.Err() == nil {
		refuse(conn, "CLUSTERDOWN "+err.Error())
	}
}

type prefixedConn struct {
	net.Conn
	from io.Reader
}

// Read implements net.Conn.
func (c prefixedConn) Read(p []byte) (int, error) { return c.from.Read(p) }

// serveReplica answers the client of another node of this shard.
func (c *clusterPort) serveReplica(ctx context.Context, conn net.Conn) {
	t := c.service.open(c.service.own.View())
	client, ok := listener.TakeRelayed(conn, c.service.options.Gate, t != nil)
	var size uint16
	if !ok || binary.Read(client, binary.BigEndian, &size) != nil {
		return
	}
	name := make([]byte, size)
	if _, err := io.ReadFull(client, name); err == nil {
		t.Server.ServeClusterConn(ctx, client, string(name))
	}
}

// door connects a term's Server to the shards. A nil clusterPort returns nil.
func (c *clusterPort) door() *redis.Cluster {
	if c == nil {
		return nil
	}
	door := &redis.Cluster{Row: func() *unit.Row { return c.units.Get(clusterUnit) }, Shards: c.shards}
	if m := c.service.options.Member; m != nil {
		door.Further = m.Shards().Shard() != placement.First
	}
	return door
}

// shards implements redis.Cluster.Shards.
func (c *clusterPort) shards() []redis.Shard {
	m := c.service.options.Member
	if m == nil {
		return []redis.Shard{{Number: placement.First, Own: true, Slots: placement.Everything, Nodes: []redis.Node{c.self}}}
	}
	newest := m.Shards().Newest()
	if known := c.known.Load(); known != nil && known.byMap == newest && time.Since(known.at) < shardsAge {
		return known.shards
	}
	addresses := map[string]string{}
	for _, h := range m.Heard() {
		addresses[h.Name] = h.Hints.Redis
	}
	var shards []redis.Shard
	numbers := append(newest.Serving(), m.Shards().Shard())
	slices.Sort(numbers)
	for _, number := range slices.Compact(numbers) {
		shard := redis.Shard{Number: number, Own: number == m.Shards().Shard(), Nodes: c.nodes(number, addresses)}
		for _, part := range newest.PartsOf(clusterUnit) {
			if part.Shard == number {
				shard.Slots = part.Slots
			}
		}
		shards = append(shards, shard)
	}
	c.known.Store(&knownShards{newest, time.Now(), shards})
	return shards
}

// nodes returns those of a shard that have the listener, the master first. While the master is not
// known a live node stands for it, which holds a client until there is one.
func (c *clusterPort) nodes(shard placement.Number, addresses map[string]string) (nodes []redis.Node) {
	m := c.service.options.Member
	leader := m.KeyspacesOf(shard).View().Address
	if shard == m.Shards().Shard() {
		nodes = append(nodes, c.advertised())
	}
	rank := func(r call.Replica) int {
		return slices.Index([]bool{r.Address == leader && !r.Silent, r.Leads && !r.Silent, !r.Silent, true}, true)
	}
	replicas := m.Shards().Client.Replicas(shard)
	slices.SortFunc(replicas, func(a, b call.Replica) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a.Name, b.Name)) })
	for _, r := range replicas {
		if host, number := config.SplitAdvertised(addresses[r.Name]); number > 0 && !r.Self {
			nodes = append(nodes, redis.Node{Name: r.Name, Host: host, Port: number, Down: r.Silent})
		}
	}
	return nodes
}

// runTerm starts what a master does beside its clients, until ctx ends.
func (c *clusterPort) runTerm(ctx context.Context, t *Term, running *sync.WaitGroup) {
	if c == nil || c.service.options.Member == nil {
		return
	}
	running.Go(func() { c.followSlots(ctx, t) })
	running.Go(func() { c.broadcast(ctx, t, running) })
	running.Go(func() {
		c.service.options.Member.Shards().Leaders.WatchTenures(ctx, func() { t.Server.Deliver(nil, true) })
	})
	if c.service.options.Member.InFirstShard() {
		running.Go(func() { c.wantAllShards(ctx) })
	}
}

func (c *clusterPort) followSlots(ctx context.Context, t *Term) {
	for ctx.Err() == nil {
		_, rows, _ := c.units.Rows() // each request reports the error
		placed := c.service.options.Member.Shards().Changed()
		t.Server.SlotsChanged()
		sleep.OnEither(ctx, rows, placed)
	}
}

// wantAllShards has the map split the database once the cluster has grown.
func (c *clusterPort) wantAllShards(ctx context.Context) {
	shards := c.service.options.Member.Shards()
	for told := false; ctx.Err() == nil; {
		changed := shards.Changed()
		var again <-chan time.Time
		if m := shards.Logged(); len(m.Shards) > 1 && m.PlaceOf(clusterUnit) == nil {
			again = time.After(wantPause)
			_, err := shards.Change(ctx, func(next *placement.Map) error { return next.Want(clusterUnit, placement.All) })
			if err != nil && !told && ctx.Err() == nil {
				told = true
				c.service.options.Log.Info("the Redis Cluster database stays on shard 1 for now", "reason", err)
			}
		}
		sleep.OnEither(ctx, changed, again)
	}
}
