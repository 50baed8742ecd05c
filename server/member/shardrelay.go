package member

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/cluster/relay"
	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/internal/sleep"
)

// A node follows the leader of another shard's keyspaces through a group without a log: it never leads,
// and passes no barrier. It follows the first shard always, and the others once the map places keys.

const (
	methodLeads = "leads-keyspaces"
	// leadsHold is how long a leader holds back its reply to a node that knows it already.
	leadsHold = time.Second
	// leadsMax bounds such a call.
	leadsMax = 2500 * time.Millisecond
	// leadsPause follows a round in which no node has led.
	leadsPause = 200 * time.Millisecond
)

// others are the groups of the other shards, and the connections to their replicas.
type others struct {
	groups   sync.Map // by placement.Number
	replicas http.Transport
}

func errAway(shard placement.Number) error {
	return fmt.Errorf("shard %d, which serves this request, cannot be reached: %w", shard, ErrNoLeader)
}

// Relays reports whether this node is of another shard than the first. A single node is not.
func (m *Member) Relays() bool { return m != nil && m.shards.Shard() != placement.First }

func (m *Member) openRelay() {
	m.shards.others.replicas = http.Transport{
		MaxIdleConnsPerHost: passedMax, IdleConnTimeout: idleMax, DisableCompression: true,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return m.port.Dial(ctx, address, wire.ProtocolHTTP)
		},
	}
	m.shards.Server.Handle(methodLeads, call.Method{Serve: m.serveLeads})
}

// KeyspacesOf returns the log that has a shard's keyspaces.
func (m *Member) KeyspacesOf(shard placement.Number) lead.Group { return m.keyspacesOf(shard) }

func (m *Member) keyspacesOf(shard placement.Number) *group {
	if shard == m.shards.Shard() {
		return m.group(join.GroupValues)
	}
	g, known := m.shards.others.groups.Load(shard)
	if !known {
		source := lead.NewSource(func(address string) bool { return m.silent(shard, address) })
		source.Set(lead.View{Err: errAway(shard)})
		g, _ = m.shards.others.groups.LoadOrStore(shard, &group{m: m, source: source})
	}
	return g.(*group)
}

func (m *Member) silent(shard placement.Number, address string) bool {
	return !slices.ContainsFunc(m.replicas(shard), func(r call.Replica) bool { return r.Address == address && !r.Silent })
}

// serveLeads replies with one byte if this node leads the keyspaces. A body says that the caller thinks so.
func (m *Member) serveLeads(ctx context.Context, c *call.Call) error {
	g := m.group(join.GroupValues)
	if v := g.View(); v.Here && len(c.Body) > 0 {
		select {
		case <-v.Changed:
		case <-time.After(leadsHold):
		case <-ctx.Done():
		}
	}
	if !g.View().Here {
		return nil
	}
	return c.Reply([]byte{1})
}

// followShards keeps the views of the other shards until ctx ends.
func (m *Member) followShards(ctx context.Context) error {
	defer m.shards.others.replicas.CloseIdleConnections()
	var all sync.WaitGroup
	defer all.Wait()
	for next := placement.First; ctx.Err() == nil; {
		changed := m.shards.Changed()
		for ; int(next) <= len(m.shards.Newest().Shards); next++ {
			if shard := next; shard != m.shards.Shard() {
				all.Go(func() { m.follow(ctx, shard) })
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return nil
}

func (m *Member) follow(ctx context.Context, shard placement.Number) {
	source := m.keyspacesOf(shard).source
	defer source.Close()
	away := lead.View{Err: errAway(shard)}
	for leads := false; ctx.Err() == nil; {
		changed := m.shards.Changed()
		if newest := m.shards.Newest(); shard != placement.First && (len(newest.Placed) == 0 || !slices.Contains(newest.Serving(), shard)) {
			source.Set(away)
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		var address string
		address, leads = m.findLeader(ctx, shard, source.View().Address, leads)
		if address == "" {
			source.Set(away)
		} else {
			source.Set(lead.View{Address: address})
		}
		if !leads {
			sleep.For(ctx, leadsPause)
		}
	}
}

// findLeader returns a shard's leader. Without one it returns a node that responds: that one
// serves stale reads, and says why it refuses all else.
func (m *Member) findLeader(ctx context.Context, shard placement.Number, last string, led bool) (address string, leads bool) {
	replicas := m.replicas(shard)
	if i := slices.IndexFunc(replicas, func(r call.Replica) bool { return r.Address == last }); i > 0 {
		replicas[0], replicas[i] = replicas[i], replicas[0]
	}
	anyHeard := slices.ContainsFunc(replicas, func(r call.Replica) bool { return !r.Silent })
	for _, r := range replicas {
		request := call.Request{Method: methodLeads}
		if led && r.Address == last {
			request.Body = []byte{1}
		} else if r.Silent && anyHeard {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, leadsMax)
		reply, err := m.shards.Client.Node(limited, shard, r.Address, request)
		cancel()
		if len(reply) > 0 {
			return r.Address, true
		}
		if err == nil && address == "" {
			address = r.Address
		}
	}
	return address, false
}

// Relayed is a request that another shard is to serve, as if its client had come there.
type Relayed struct {
	Shard  placement.Number
	From   *fasthttp.RequestCtx
	Caller relay.Caller
	// Body is nil, or has Size bytes; -1 is an unknown size.
	Body io.Reader
	Size int
	// Edit changes the request before it is sent. It may be nil.
	Edit func(*http.Request)
	// Reading is held while From is read, which changes its buffers. It may be nil if no other goroutine uses From.
	Reading *sync.Mutex
}

func (r *Relayed) request(ctx context.Context, address string) (*http.Request, error) {
	if r.Reading != nil {
		r.Reading.Lock()
		defer r.Reading.Unlock()
	}
	request, err := r.Caller.Request(ctx, r.From, relay.Destination{Address: address, OtherShard: true}, r.Body)
	if err != nil {
		return nil, err
	}
	request.ContentLength = int64(r.Size)
	if r.Edit != nil {
		r.Edit(request)
	}
	return request, nil
}

// Relay sends a request to its shard's leader. It returns once the headers of the response are there.
// Nothing is sent twice.
func (m *Member) Relay(ctx context.Context, r *Relayed) (got *http.Response, err error) {
	g := m.keyspacesOf(r.Shard)
	err = lead.Do(ctx, g, leaderWait, func(v lead.View) (again bool, err error) {
		if v.Err != nil {
			return true, v.Err
		}
		request, err := r.request(ctx, v.Address)
		if err != nil {
			return false, err
		}
		got, err = g.to(v).streams.RoundTrip(request)
		switch {
		case errors.Is(err, ErrUnreached):
			return true, fmt.Errorf("shard %d serves this request: %w", r.Shard, err)
		case err != nil:
			return false, fmt.Errorf("shard %d serves this request: %w: %w", r.Shard, ErrUnanswered, err)
		}
		return false, nil
	})
	return got, err
}

// RelayRead sends a read without a body to the nearest replica of its shard, which may be this node's.
// The next replica gets it if that one fails or falls silent. The caller ends ctx after the response.
func (m *Member) RelayRead(ctx context.Context, r *Relayed) (got *http.Response, err error) {
	replicas := m.replicas(r.Shard)
	err = errors.New("none of its nodes is known")
	for i, replica := range replicas {
		if i > 0 && replica.Silent {
			break
		}
		if got != nil {
			_ = got.Body.Close() // a refusal
		}
		got, err = m.readAt(ctx, r, replica.Address)
		if err == nil && (got.StatusCode != http.StatusServiceUnavailable || got.Header.Get(door.HeaderMoved) != "") {
			break
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errAway(r.Shard), err)
	}
	return got, nil
}

func (m *Member) readAt(ctx context.Context, r *Relayed, address string) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var look func()
	look = func() {
		switch {
		case ctx.Err() != nil:
		case m.silent(r.Shard, address):
			cancel(errors.New("the node has fallen silent"))
		default:
			time.AfterFunc(leadsPause, look)
		}
	}
	first := time.AfterFunc(leadsPause, look)
	context.AfterFunc(ctx, func() { first.Stop() })
	request, err := r.request(ctx, address)
	if err != nil {
		return nil, err
	}
	return m.shards.others.replicas.RoundTrip(request)
}

// patientConn holds back the error of a write. A node may refuse a request before it has read the body,
// and net/http would return that error in place of the refusal.
type patientConn struct {
	net.Conn
	open  context.Context
	close context.CancelFunc
}

func newPatientConn(conn net.Conn) *patientConn {
	c := &patientConn{Conn: conn}
	c.open, c.close = context.WithCancel(context.Background())
	return c
}

// Write implements net.Conn.
func (c *patientConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err != nil {
		sleep.For(c.open, refusalWait)
	}
	return n, err
}

// Close implements net.Conn.
func (c *patientConn) Close() error {
	c.close()
	return c.Conn.Close()
}
