package member

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
)

// All that is not samples lies on the first shard. A node of another shard follows that shard's leader
// of the keyspaces through a group without a log: it never leads, and passes no barrier.

// HeaderClient has the address of the client whose request a node of another shard relays.
const HeaderClient = "Varve-Relayed-Client"

const (
	methodLeads = "leads-keyspaces"
	// leadsHold is how long a leader holds back its reply to a node that knows it already.
	leadsHold = time.Second
	// leadsMax bounds such a call.
	leadsMax = 2500 * time.Millisecond
	// leadsPause follows a round in which no node has led.
	leadsPause = 200 * time.Millisecond
)

var errFirstAway = fmt.Errorf("shard 1, which serves this request, cannot be reached: %w", ErrNoLeader)

// Relays reports whether this node is of another shard than the first. A single node is not.
func (m *Member) Relays() bool { return m != nil && m.shards.Shard() != placement.First }

func (m *Member) openRelay() {
	silent := func(address string) bool {
		return !slices.ContainsFunc(m.replicas(placement.First), func(r call.Replica) bool { return r.Address == address && !r.Silent })
	}
	m.shards.first = &group{m: m, source: lead.NewSource(silent)}
	m.shards.first.source.Set(lead.View{Err: errFirstAway})
	m.shards.Server.Handle(methodLeads, call.Method{Serve: m.serveLeads})
}

// serveLeads replies with one byte if this node leads the keyspaces. A body says that the caller thinks so.
func (m *Member) serveLeads(ctx context.Context, c *call.Call) error {
	if m.Relays() {
		return call.ErrUnavailable
	}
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

// followFirst keeps the view of the first shard until ctx ends.
func (m *Member) followFirst(ctx context.Context) error {
	source := m.shards.first.source
	defer source.Close()
	for leads := false; m.Relays() && ctx.Err() == nil; {
		var address string
		address, leads = m.findFirst(ctx, source.View().Address, leads)
		if address == "" {
			source.Set(lead.View{Err: errFirstAway})
		} else {
			source.Set(lead.View{Address: address})
		}
		if !leads {
			sleep.For(ctx, leadsPause)
		}
	}
	<-ctx.Done()
	return nil
}

// findFirst returns the first shard's leader. Without one it returns a node that responds: that one
// serves stale reads, and says why it refuses all else.
func (m *Member) findFirst(ctx context.Context, last string, led bool) (address string, leads bool) {
	replicas := m.replicas(placement.First)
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
		reply, err := m.shards.Client.Node(limited, placement.First, r.Address, request)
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

// Relay has the first shard serve a request, as if its client had come there. It returns once the headers
// of the response are there. Body is nil, or has size bytes; -1 is an unknown size. Nothing is sent twice.
func (m *Member) Relay(ctx context.Context, from *fasthttp.RequestCtx, c Caller, body io.Reader, size int) (got *http.Response, err error) {
	g := m.shards.first
	err = lead.Do(ctx, g, leaderWait, func(v lead.View) (again bool, err error) {
		if v.Err != nil {
			return true, v.Err
		}
		request, err := http.NewRequestWithContext(ctx, string(from.Method()), "http://"+v.Address, body)
		if err != nil {
			return false, err
		}
		request.ContentLength = int64(size)
		describeRelayed(request, from, c)
		got, err = g.to(v).streams.RoundTrip(request)
		switch {
		case errors.Is(err, ErrUnreached):
			return true, fmt.Errorf("shard 1 serves this request: %w", err)
		case err != nil:
			return false, fmt.Errorf("shard 1 serves this request: %w: %w", ErrUnanswered, err)
		}
		return false, nil
	})
	return got, err
}

func describeRelayed(request *http.Request, from *fasthttp.RequestCtx, c Caller) {
	request.URL.Opaque = string(from.URI().PathOriginal())
	request.URL.RawQuery = string(from.URI().QueryString())
	request.Host = string(from.Host())
	h := request.Header
	for name, value := range from.Request.Header.All() {
		h.Add(string(name), string(value))
	}
	for _, name := range []string{fasthttp.HeaderAuthorization, fasthttp.HeaderConnection, fasthttp.HeaderExpect, fasthttp.HeaderCookie} {
		h.Del(name)
	}
	h.Set(HeaderUser, c.User)
	h.Set(HeaderScopes, strconv.FormatUint(uint64(c.Scopes), 10))
	h.Set(HeaderClient, from.RemoteAddr().String())
	h.Set(c.TenantHeader, c.Tenant)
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
