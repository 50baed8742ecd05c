package call

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/placement"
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
	s, err := c.try(ctx, shard, address, r)
	if errors.Is(err, errBehind) && c.options.Directory != nil {
		if err = c.Bring(ctx, shard); err == nil {
			s, err = c.try(ctx, shard, address, r)
		}
	}
	return s, err
}

// try sends a request. An idle connection may have been closed by its peer, so a new one gets a second try.
func (c *Client) try(ctx context.Context, shard placement.Number, address string, r Request) (s *Stream, err error) {
	for l := c.take(address); ; l = nil {
		fresh := l == nil
		if fresh {
			if l, err = c.dial(ctx, address); err != nil {
				return nil, err
			}
		}
		s = &Stream{client: c, address: address, link: l}
		if err = s.begin(ctx, shard, r); err == nil {
			return s, nil
		}
		s.Close()
		if fresh || !errors.Is(err, ErrBroken) || ctx.Err() != nil {
			return nil, err
		}
		c.Drop(address)
		if r.Once {
			return nil, err
		}
	}
}

// Node calls one node of a shard, and returns the handler's frames joined.
func (c *Client) Node(ctx context.Context, shard placement.Number, address string, r Request) (reply []byte, _ error) {
	s, err := c.Open(ctx, shard, address, r)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	for {
		frame, err := s.Receive()
		if errors.Is(err, io.EOF) {
			return reply, nil
		}
		if err != nil {
			return nil, err
		}
		reply = append(reply, frame...)
	}
}

// To returns Node for one address.
func (c *Client) To(address string) Send {
	return func(ctx context.Context, shard placement.Number, r Request) ([]byte, error) {
		return c.Node(ctx, shard, address, r)
	}
}

// Bring has a shard log the newest map that this node knows, unless it has a newer one.
func (c *Client) Bring(ctx context.Context, shard placement.Number) error {
	_, err := c.Leader(ctx, shard, Request{Method: methodMap, Body: c.options.Directory.Newest().Encode()})
	return err
}
