package call

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/metric"
)

const (
	// idleLinksMax bounds the idle connections to one node, and keptMax is how long one is kept.
	idleLinksMax = 64
	keptMax      = time.Minute
	dialMax      = 2 * time.Second
)

type idleLink struct {
	*link
	since time.Time
}

// take returns an idle connection to a node, or nil.
func (c *Client) take(address string) *link {
	c.mu.Lock()
	defer c.mu.Unlock()
	idle := c.idle[address]
	for len(idle) > 0 && time.Since(idle[0].since) > keptMax {
		idle[0].abort()
		idle = slices.Delete(idle, 0, 1)
	}
	if len(idle) == 0 {
		delete(c.idle, address)
		return nil
	}
	l := idle[len(idle)-1].link
	c.idle[address] = slices.Delete(idle, len(idle)-1, len(idle))
	return l
}

func (c *Client) dial(ctx context.Context, address string) (*link, error) {
	ctx, cancel := context.WithTimeout(ctx, dialMax)
	defer cancel()
	conn, err := c.options.Dial(ctx, address)
	if err != nil {
		return nil, unsent{broken(err)}
	}
	return newLink(conn), nil
}

func (c *Client) keep(address string, l *link) {
	l.shrink()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || len(c.idle[address]) >= idleLinksMax {
		l.abort()
		return
	}
	c.idle[address] = append(c.idle[address], idleLink{l, time.Now()})
}

// Warm connects to a node until so many idle connections are there.
func (c *Client) Warm(ctx context.Context, address string, links int) error {
	c.mu.Lock()
	missing := links - len(c.idle[address])
	c.mu.Unlock()
	for range missing {
		l, err := c.dial(ctx, address)
		if err != nil {
			return err
		}
		c.keep(address, l)
	}
	return nil
}

// Drop closes the idle connections to a node, which may have restarted.
func (c *Client) Drop(address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range c.idle[address] {
		l.abort()
	}
	delete(c.idle, address)
}

// background runs f unless the client is closed.
func (c *Client) background(f func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.draining.Go(f)
	}
	return !c.closed
}

// Close ends the idle connections. Calls under way end with their contexts.
func (c *Client) Close() {
	c.mu.Lock()
	c.closed = true
	for _, idle := range c.idle {
		for _, l := range idle {
			l.abort()
		}
	}
	clear(c.idle)
	c.mu.Unlock()
	c.draining.Wait()
}

type metrics struct {
	calls          *prometheus.CounterVec
	sent, received prometheus.Counter
}

func newMetrics(r prometheus.Registerer) metrics {
	with := metric.In(r, "varve_shard_")
	m := metrics{
		calls:    with.CounterVec("calls_total", "Calls that this node made to nodes of any shard.", "method"),
		sent:     with.Counter("call_sent_bytes_total", "Bytes that this node sent in its calls to shards."),
		received: with.Counter("call_received_bytes_total", "Bytes that this node received in response to its calls to shards."),
	}
	m.calls.WithLabelValues(methodMap)
	return m
}

func (m metrics) count(method string, bytes int) {
	m.calls.WithLabelValues(method).Inc()
	m.sent.Add(float64(bytes))
}
