package region

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	// leaderWait is how long a request looks for its leader, with leaderPause after each round.
	leaderWait, leaderPause = 4 * time.Second, 50 * time.Millisecond
	// headBytesMax bounds the head of a request.
	headBytesMax = 1 << 20
)

// Place is the node of a region that serves a route.
type Place int

// The places. A node may lose the lead while it serves, so a handler passes its own barrier.
const (
	AtSamples Place = iota // the leader of a shard's samples
	AtKeys                 // the leader of a shard's keyspaces
	Anywhere               // the node that the request has reached
)

// Route says how the requests of a name are served.
type Route struct {
	Runs Place
	// Shard returns the shard that a request needs. Nil is the first one. It runs at the node that the
	// request has reached, before each try, and never on a single node.
	Shard func(ctx context.Context, r Request) (placement.Number, error)
	// Open serves also a caller that is not believed. It is for pulls, which change nothing here.
	Open bool
	// Serve ends when the caller leaves, at the latest. It checks what the caller may have.
	Serve func(ctx context.Context, c *Call) error
}

// Call is a request that is being served. Body is valid until the handler returns.
type Call struct {
	Request
	// Peer is the calling region, which region.peers names.
	Peer string
	// Believed says that the caller runs at the peer's configured address. Only Open routes see false.
	Believed bool

	out *call.Call
}

// Send sends a frame at once.
func (c *Call) Send(frame []byte) error { return c.out.Send(frame) }

// Reply sends a frame together with what follows it, such as the end of the call.
func (c *Call) Reply(frame []byte) error { return c.out.Reply(frame) }

// ReplyJSON is Reply for a value.
func (c *Call) ReplyJSON(value any) error { return call.SendJSON(c.Reply, value) }

// Handle adds a route. Its callers get ErrUnavailable until then, and until the node has recovered.
func (l *Link) Handle(name string, r Route) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.routes[name] = r
}

func (p *peer) confirm(h *head) error {
	switch c := p.ping(); {
	case c.err != nil:
		return fmt.Errorf("%w: %s does not reach %s: %s", ErrUnavailable, h.To, h.From, c.err.Error())
	case !c.vouches(h):
		return fmt.Errorf("%w: %s knows %s at %s, and this process does not run there", ErrUnavailable, h.To, h.From, c.address)
	}
	return nil
}

func (l *Link) errStranger(name string) error {
	return fmt.Errorf("%w: region.peers of %s does not name %s", ErrForbidden, l.o.Name, name)
}

// head is a request on the wire.
type head struct {
	Request
	From    string `json:"from"`
	To      string `json:"to"`
	ID      string `json:"id"`
	Process uint64 `json:"process"`
	// Believed is the verdict of the node that the request has reached. A peer's word does not count.
	Believed bool `json:"believed,omitempty"`
}

func (h head) encode() []byte {
	text, _ := json.Marshal(h) // No field can fail.
	b := make([]byte, 0, binary.MaxVarintLen32+len(text)+len(h.Body))
	return append(append(binary.AppendUvarint(b, uint64(len(text))), text...), h.Body...)
}

func decodeHead(b []byte) (*head, error) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(min(len(b)-n, headBytesMax)) {
		return nil, errors.New("the head of a request of a region is cut or too large")
	}
	end := n + int(size)
	h := &head{Request: Request{Body: b[end:]}}
	if err := json.Unmarshal(b[n:end], h); err != nil {
		return nil, fmt.Errorf("read the head of a request of a region: %w", err)
	}
	return h, nil
}

// serveEntered serves a request that comes from another region.
func (l *Link) serveEntered(ctx context.Context, out *call.Call) error {
	h, err := decodeHead(out.Body)
	if err != nil {
		return err
	}
	if err := l.checkName(out.Conn(), h.From); err != nil {
		return fmt.Errorf("%w: %w", ErrForbidden, err)
	}
	p := l.peer(h.From)
	switch {
	case h.To != l.o.Name:
		return fmt.Errorf("%w: this is region %s, not %s", ErrForbidden, l.o.Name, h.To)
	case p == nil:
		return l.errStranger(h.From)
	}
	r, err := l.route(h.Route)
	if err != nil {
		return err
	}
	c := p.contact.Load()
	if c != nil && errors.Is(c.err, errTooOld) { // The peer's pings fail too, so it keeps its queue.
		return errTooOld
	}
	h.Believed = c.vouches(h)
	if !h.Believed && !r.Open {
		if err := p.confirm(h); err != nil {
			return err
		}
		h.Believed = true
	}
	if h.Route == routeHello && c != nil && c.err != nil {
		sleep.Wake(p.wake) // The peer is back.
	}
	return l.place(ctx, r, h, out)
}

func (l *Link) route(name string) (Route, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	r, known := l.routes[name]
	if !known {
		return r, call.Unserved(ErrUnavailable, l.o.Name, name)
	}
	return r, nil
}

// place serves a request here, or has its leader serve it.
func (l *Link) place(ctx context.Context, r Route, h *head, out *call.Call) error {
	for until := time.Now().Add(leaderWait); ; {
		var err error
		if l.o.Cluster == nil || r.Runs == Anywhere {
			err = l.serveHere(ctx, r, h, out)
		} else {
			err = l.serveInCluster(ctx, r, h, out)
		}
		if !errors.Is(err, ErrNotLeader) {
			return err
		}
		if !time.Now().Before(until) || !sleep.For(ctx, leaderPause) {
			return fmt.Errorf("%w: %s", ErrUnavailable, err.Error())
		}
	}
}

func (l *Link) serveHere(ctx context.Context, r Route, h *head, out *call.Call) error {
	if !l.serving.Load() && h.Route != routePing {
		return fmt.Errorf("%w: a node of %s is starting", ErrUnavailable, l.o.Name)
	}
	return r.Serve(ctx, &Call{Request: h.Request, Peer: h.From, Believed: h.Believed, out: out})
}

// serveInCluster tries each node of the request's shard once. It returns ErrNotLeader if none has done anything.
func (l *Link) serveInCluster(ctx context.Context, r Route, h *head, out *call.Call) (err error) {
	c := l.o.Cluster
	shard := placement.First
	if r.Shard != nil {
		if shard, err = r.Shard(ctx, h.Request); err != nil {
			return err
		}
	}
	if shard == c.Shard && c.leads(r.Runs) {
		return l.serveHere(ctx, r, h, out)
	}
	passed := call.Request{Method: method, Body: h.encode(), Once: true}
	again, err := c.Client.Round(shard, func(n call.Replica) (bool, error) {
		if n.Self || n.Silent {
			return true, nil
		}
		err := c.pass(ctx, shard, n.Address, passed, out)
		return errors.Is(err, ErrNotLeader), err
	})
	if !again {
		return err
	}
	return &Error{Code: codeNotLeader, Text: fmt.Sprintf("shard %d of %s has no leader that responds", shard, l.o.Name)}
}

// pass has another node serve a request, and gives up when that node falls silent.
func (c *Cluster) pass(ctx context.Context, shard placement.Number, address string, r call.Request, out *call.Call) error {
	ctx, cancel := c.Client.WhileHeard(ctx, shard, address)
	defer cancel()
	s, err := c.Client.Open(ctx, shard, address, r)
	if errors.Is(err, call.ErrUnsent) || errors.Is(err, call.ErrUnavailable) {
		return ErrNotLeader
	}
	if err != nil {
		return unanswered(err)
	}
	return receive(s, out.Send)
}

func (c *Cluster) leads(p Place) bool {
	if p == AtKeys {
		return c.Keys.View().Here
	}
	return c.Samples.View().Here
}

// servePassed serves a request that another node of this region has taken in and checked.
func (l *Link) servePassed(ctx context.Context, out *call.Call) error {
	h, err := decodeHead(out.Body)
	if err != nil {
		return err
	}
	r, err := l.route(h.Route)
	if err != nil {
		return err
	}
	if !l.o.Cluster.leads(r.Runs) {
		return ErrNotLeader
	}
	err = l.serveHere(ctx, r, h, out)
	if errors.Is(err, call.ErrUnavailable) { // The node in front would take that for "not done".
		return errors.New(err.Error())
	}
	return err
}
