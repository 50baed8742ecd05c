package lead

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// What callers branch on.
var (
	// ErrNoLeader means that no node may write at present: an election takes a second or two,
	// or no majority of the nodes can be reached.
	ErrNoLeader = errors.New("no majority of the cluster's nodes can be reached")
	// ErrIncomplete means that a new cluster waits for its nodes.
	ErrIncomplete = errors.New("the new cluster accepts writes once all nodes of cluster.join are there")
	// ErrUnreached means that no connection to the leader could be opened, so nothing was sent.
	ErrUnreached = errors.New("the leader cannot be reached")
	// ErrNoDoor means that the other node answers, but does not serve the protocol.
	ErrNoDoor = errors.New("the other node does not accept such connections now")
)

// Do repeats a failed try under an unchanged view after retryMin, and then ever more slowly.
const retryMin, retryMax = 10 * time.Millisecond, 100 * time.Millisecond

// View is what this node knows about one log's leader.
type View struct {
	// Here says that this node takes writes. It has applied all entries of earlier terms.
	Here bool
	// Address is that of the leader, if another node leads.
	Address string
	Term    uint64
	// Err says why nobody takes writes. It is nil if Here or Address is set.
	Err error
	// Changed is closed when the view is out of date.
	Changed <-chan struct{}

	changed *signal
	tenure  *tenure
}

// OwnTerm returns the term if this node takes writes in it, and else 0.
func (v View) OwnTerm() uint64 {
	if v.Here {
		return v.Term
	}
	return 0
}

// OnChange calls f in a goroutine once the view is out of date, unless stop came first.
func (v View) OnChange(f func()) (stop func() bool) { return v.changed.after(f) }

// OnLoss calls f in a goroutine once no response can be expected from the view's leader,
// unless stop came first.
func (v View) OnLoss(f func()) (stop func() bool) {
	if v.tenure == nil {
		return never
	}
	return v.tenure.lost.after(f)
}

// Group is a replicated log, as doors and jobs see it.
type Group interface {
	// View does not block.
	View() View
	// Barrier returns once this node has applied everything that any node has acknowledged.
	Barrier(context.Context) error
	// Dial connects to the listener of a protocol on another node.
	Dial(ctx context.Context, address, protocol string) (net.Conn, error)
}

// Alone is the group of a single node, which always leads.
var Alone Group = alone{}

type alone struct{}

func (alone) View() View                    { return View{Here: true, Term: 1} }
func (alone) Barrier(context.Context) error { return nil }
func (alone) Dial(context.Context, string, string) (net.Conn, error) {
	return nil, errors.New("a single node has no other node to connect to")
}

// Do calls try with the present view, and again while try asks for it: at once when the view
// changes, and after a pause while a leader is known. It returns try's last error, also when
// the wait is over or ctx has ended. It does not interrupt try.
func Do(ctx context.Context, g Group, wait time.Duration, try func(View) (again bool, err error)) error {
	until := time.Now().Add(wait)
	for pause := retryMin; ; pause = min(2*pause, retryMax) {
		v := g.View()
		again, err := try(v)
		left := time.Until(until)
		if !again || left <= 0 || ctx.Err() != nil {
			return err
		}
		if v.Err == nil {
			left = min(left, pause)
		}
		timer := time.NewTimer(left)
		select {
		case <-v.Changed:
			pause = retryMin / 2
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
		if ctx.Err() != nil {
			return err
		}
	}
}

// While runs job once for each period in which this node leads, until ctx ends. The job's context
// ends with the period. Two runs never overlap.
func While(ctx context.Context, g Group, job func(context.Context)) {
	for ctx.Err() == nil {
		v := g.View()
		if v.Here {
			period, end := context.WithCancel(ctx)
			stop := v.OnChange(end)
			job(period)
			stop()
			end()
		}
		select {
		case <-v.Changed:
		case <-ctx.Done():
		}
	}
}

// Every calls step under While: when a period begins, at each interval, and when wake receives.
// Wake may be nil.
func Every(ctx context.Context, g Group, interval time.Duration, wake <-chan struct{}, step func(context.Context)) {
	While(ctx, g, func(period context.Context) {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for period.Err() == nil {
			step(period)
			select {
			case <-period.Done():
			case <-ticker.C:
			case <-wake:
			}
		}
	})
}

// Dial connects to the leader of v. It gives up when the view changes. The connection is closed
// when that leader is lost. An error wraps ErrUnreached.
func Dial(ctx context.Context, g Group, v View, protocol string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer v.OnChange(cancel)()
	conn, err := g.Dial(ctx, v.Address, protocol)
	if err != nil {
		return nil, fmt.Errorf("%w at %s: %w", ErrUnreached, v.Address, err)
	}
	return &leaderConn{conn, v.OnLoss(func() { Abort(conn) })}, nil
}

type leaderConn struct {
	net.Conn
	unwatch func() bool
}

// Close implements net.Conn. It does not wait for a leader that has stopped reading.
func (c *leaderConn) Close() error {
	c.unwatch()
	Abort(c.Conn)
	return nil
}

// CloseWrite ends the sending half, if the connection has halves. It does so below TLS too,
// where a leader that is not reading can see it.
func (c *leaderConn) CloseWrite() error {
	err := CloseWrite(c.Conn)
	if secured, ok := c.Conn.(interface{ NetConn() net.Conn }); ok && err == nil {
		err = CloseWrite(secured.NetConn())
	}
	return err
}

// CloseWrite tells the other end that nothing more follows, if the connection can do that.
func CloseWrite(conn net.Conn) error {
	if half, ok := conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

// Abort closes a connection without the farewell of TLS, which may wait for a dead peer.
func Abort(conn io.Closer) {
	if secured, ok := conn.(interface{ NetConn() net.Conn }); ok {
		conn = secured.NetConn()
	}
	_ = conn.Close()
}
