package call

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	// leaderWait is how long a call looks for a shard's leader.
	leaderWait = 4 * time.Second
	// A search pauses for retryMin after its first round, and then ever longer.
	retryMin, retryMax = 10 * time.Millisecond, 200 * time.Millisecond
	// silenceLook is how often a call that waits looks whether its node has fallen silent.
	silenceLook = 250 * time.Millisecond
)

// Request is what a caller sends.
type Request struct {
	Method string
	// Version is that of the map by which the caller routes. Only versioned methods look at it.
	Version uint64
	Body    []byte
	// Once keeps Open and Node from sending it again after a connection has failed.
	Once bool
}

// Replica is a node of a shard, with what the heartbeats say of it. All that is a hint.
type Replica struct {
	placement.Node
	Self   bool // It is this node.
	Leads  bool
	Silent bool // It has missed its heartbeats.
}

// Options connect a Client to its node.
type Options struct {
	Directory *directory.Directory // nil: the servers have none either
	// Dial connects to a node's Server.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Replicas returns a shard's nodes in the order in which reads prefer them: this node, then its
	// zone, and silent ones last.
	Replicas   func(placement.Number) []Replica
	Registerer prometheus.Registerer
}

// Client calls nodes.
type Client struct {
	options  Options
	metrics  metrics
	draining sync.WaitGroup

	mu      sync.Mutex
	closed  bool
	idle    map[string][]idleLink
	leaders map[placement.Number]string // who served the last call to a leader
}

// NewClient returns a client without connections.
func NewClient(o Options) *Client {
	return &Client{options: o, metrics: newMetrics(o.Registerer), idle: map[string][]idleLink{}, leaders: map[placement.Number]string{}}
}

// Replicas returns a shard's nodes, the preferred one first.
func (c *Client) Replicas(shard placement.Number) []Replica { return c.options.Replicas(shard) }

// Open calls one node of a shard, and returns once its first frame is there. The stream ends with ctx.
func (c *Client) Open(ctx context.Context, shard placement.Number, address string, r Request) (*Stream, error) {
	s, _, err := c.open(ctx, shard, address, r)
	return s, err
}

func (c *Client) open(ctx context.Context, shard placement.Number, address string, r Request) (s *Stream, leader string, err error) {
	s, leader, err = c.try(ctx, shard, address, r)
	if errors.Is(err, errBehind) && c.options.Directory != nil {
		if err = c.Bring(ctx, shard); err == nil {
			s, leader, err = c.try(ctx, shard, address, r)
		}
	}
	return s, leader, err
}

// try sends a request. An idle connection may have been closed by its peer, so a new one gets a second try.
func (c *Client) try(ctx context.Context, shard placement.Number, address string, r Request) (s *Stream, leader string, err error) {
	for l := c.take(address); ; l = nil {
		fresh := l == nil
		if fresh {
			if l, err = c.dial(ctx, address); err != nil {
				return nil, "", err
			}
		}
		s = &Stream{client: c, address: address, link: l}
		if err = s.begin(ctx, shard, r); err == nil {
			return s, "", nil
		}
		s.Close()
		if fresh || !errors.Is(err, ErrBroken) || ctx.Err() != nil {
			return nil, s.leader, err
		}
		c.Drop(address)
		if r.Once {
			return nil, "", err
		}
	}
}

// Node calls one node of a shard, and returns the handler's frames joined.
func (c *Client) Node(ctx context.Context, shard placement.Number, address string, r Request) ([]byte, error) {
	reply, _, err := c.node(ctx, shard, address, r)
	return reply, err
}

func (c *Client) node(ctx context.Context, shard placement.Number, address string, r Request) (reply []byte, leader string, err error) {
	s, leader, err := c.open(ctx, shard, address, r)
	if err != nil {
		return nil, leader, err
	}
	defer s.Close()
	for {
		frame, err := s.Receive()
		if errors.Is(err, io.EOF) {
			return reply, "", nil
		}
		if err != nil {
			return nil, s.leader, err
		}
		reply = append(reply, frame...)
	}
}

// Leader is Node for a shard's leader. It tries the shard's nodes for four seconds while the
// connection fails or they return ErrNotLeader or ErrUnavailable. Then its error wraps lead.ErrNoLeader.
func (c *Client) Leader(ctx context.Context, shard placement.Number, r Request) ([]byte, error) {
	until := time.Now().Add(leaderWait)
	last := errors.New("none of its nodes is known")
	for pause := retryMin; ; pause = min(2*pause, retryMax) {
		candidates := c.candidates(shard)
		for i := 0; i < len(candidates) && ctx.Err() == nil && time.Now().Before(until); i++ {
			reply, leader, err := c.whileHeard(ctx, shard, candidates[i], r)
			if !errors.Is(err, ErrBroken) && !errors.Is(err, ErrNotLeader) && !errors.Is(err, ErrUnavailable) {
				c.setLeader(shard, candidates[i])
				return reply, err
			}
			last = err
			if leader != "" && !slices.Contains(candidates[:i+1], leader) {
				candidates = slices.Insert(candidates, i+1, leader)
			}
		}
		if !time.Now().Before(until) || !sleep.For(ctx, pause) {
			return nil, &Unreached{Shard: shard, Last: last}
		}
	}
}

// Unreached says that no leader of a shard has served a call. It wraps lead.ErrNoLeader.
type Unreached struct {
	Shard placement.Number
	Last  error // of the last try
}

// Error implements error.
func (u *Unreached) Error() string {
	return fmt.Sprintf("shard %d has no leader that responds: %v", u.Shard, u.Last)
}

// Unwrap returns lead.ErrNoLeader.
func (u *Unreached) Unwrap() error { return lead.ErrNoLeader }

// candidates returns the addresses to try: the last leader, those that say that they lead, and the
// others. Silent nodes are tried only if no other is known.
func (c *Client) candidates(shard placement.Number) []string {
	c.mu.Lock()
	last := c.leaders[shard]
	c.mu.Unlock()
	replicas := c.Replicas(shard)
	anyHeard := slices.ContainsFunc(replicas, func(r Replica) bool { return !r.Silent })
	addresses := make([]string, 0, len(replicas))
	for _, r := range replicas {
		switch {
		case r.Silent && anyHeard:
		case r.Address == last, r.Leads && (len(addresses) == 0 || addresses[0] != last):
			addresses = slices.Insert(addresses, 0, r.Address)
		default:
			addresses = append(addresses, r.Address)
		}
	}
	return addresses
}

func (c *Client) setLeader(shard placement.Number, address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leaders[shard] = address
}

var errSilent = errors.New("the node has fallen silent")

// whileHeard calls a node, and gives up when the call waits while the node misses its heartbeats.
func (c *Client) whileHeard(ctx context.Context, shard placement.Number, address string, r Request) ([]byte, string, error) {
	ctx, cancel := c.WhileHeard(ctx, shard, address)
	defer cancel()
	return c.node(ctx, shard, address, r)
}

// WhileHeard returns a context that ends when a node misses its heartbeats.
func (c *Client) WhileHeard(ctx context.Context, shard placement.Number, address string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	var look func()
	look = func() {
		switch {
		case ctx.Err() != nil:
		case slices.ContainsFunc(c.Replicas(shard), func(r Replica) bool { return r.Address == address && r.Silent }):
			cancel(errSilent)
		default:
			time.AfterFunc(silenceLook, look)
		}
	}
	first := time.AfterFunc(silenceLook, look)
	return ctx, func() {
		first.Stop()
		cancel(nil)
	}
}

// Bring has a shard log the newest map that this node knows, unless it has a newer one.
func (c *Client) Bring(ctx context.Context, shard placement.Number) error {
	_, err := c.Leader(ctx, shard, Request{Method: methodMap, Body: c.options.Directory.Newest().Encode()})
	return err
}

// JSON decodes the reply of Node or Leader: value, err := JSON[T](client.Leader(ctx, shard, r)).
func JSON[T any](reply []byte, err error) (value T, _ error) {
	if err == nil {
		err = json.Unmarshal(reply, &value)
	}
	return value, err
}
