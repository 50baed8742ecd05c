package listener

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sleep"
)

// fasthttp keeps a connection's buffers until it ends. With streamed bodies, even ReduceMemoryUsage keeps the reader's.
// So a connection rests between its requests:
//
//  1. Its Read reports an end, and fasthttp puts the buffers into its pools. The Close that follows does nothing.
//  2. The worker waits for one byte, under the deadline that fasthttp has set. It still counts for Concurrency.
//  3. fasthttp serves the connection as a new one, from that byte on.
//
// A rest costs a system call, so some connections wait with their buffers.
const (
	// awakeMin connections of any kind may wait with their buffers, and awakeMax if they are busy.
	awakeMin = 32
	awakeMax = 128
	// busyPause bounds the last pause of a busy connection.
	busyPause = 10 * time.Millisecond

	// connectionBytes is what a resting connection takes, mostly for its stack. TLS adds secureBytes and a buffer.
	connectionBytes = 16 << 10
	secureBytes     = 8 << 10

	// revivedLook is how often a shutdown looks whether the connections that have rested are closed.
	revivedLook = 5 * time.Millisecond
)

// Server serves HTTP. Its idle connections hold no buffers if they come from BoundHTTP.
type Server struct {
	http     *fasthttp.Server
	holder   *memory.Holder
	stopping context.Context
	stop     context.CancelFunc

	accepted atomic.Uint64
	awake    atomic.Int32 // wait for a request with their buffers
	resting  atomic.Int32
	revived  atomic.Int32 // are open, and have begun a rest at some time
}

// NewServer takes over http and its ConnState. It charges the open connections to holder, which may be nil.
func NewServer(http *fasthttp.Server, holder *memory.Holder) *Server {
	s := &Server{http: http, holder: holder}
	s.stopping, s.stop = context.WithCancel(context.Background())
	http.ConnState = func(conn net.Conn, state fasthttp.ConnState) {
		switch c := conn.(type) {
		case *plainConn:
			c.enter(c, state)
		case *secureConn:
			c.enter(c, state)
		}
	}
	return s
}

// Serve returns when the listener is closed.
func (s *Server) Serve(l net.Listener) error { return s.http.Serve(restingListener{l, s}) }

// Connections returns the number of open connections.
func (s *Server) Connections() int32 { return s.http.GetOpenConnectionsCount() + s.resting.Load() }

// Shutdown closes the listener and the idle connections, and waits for the others until ctx ends.
func (s *Server) Shutdown(ctx context.Context) error {
	s.stop()
	err := s.http.ShutdownWithContext(ctx)
	for s.revived.Load() > 0 { // fasthttp does not know one that is just waking.
		if !sleep.For(ctx, revivedLook) {
			return ctx.Err()
		}
	}
	return err
}

// restingListener lets the sockets of BoundHTTP rest.
type restingListener struct {
	net.Listener
	server *Server
}

// Accept implements net.Listener.
func (l restingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	r := &rest{server: l.server, conn: conn, number: l.server.accepted.Add(1)}
	switch c := conn.(type) {
	case *boundedConn:
		r.socket = c
		return &plainConn{c, r}, nil
	case *tls.Conn:
		if r.socket, _ = c.NetConn().(*boundedConn); r.socket != nil {
			return &secureConn{c, r}, nil
		}
	}
	return conn, err
}

// rest takes a connection from fasthttp and gives it back. Only close may be called beside the connection's worker.
type rest struct {
	server *Server
	conn   net.Conn // the socket, or TLS over it
	socket *boundedConn

	number, requests uint64
	charged          int64

	idleSince time.Time // zero within a request
	busy      bool      // The last pause was short.
	resting   atomic.Bool
	revived   bool // The worker is in serveAgain.
	first     [1]byte
	woken     bool // Nobody has read first yet.
}

// enter follows the state of outer, which is the connection as fasthttp has it.
func (r *rest) enter(outer net.Conn, state fasthttp.ConnState) {
	switch state {
	case fasthttp.StateNew, fasthttp.StateIdle:
		r.socket.busy.Store(false) // Nothing is on its way, so a close need not linger.
		r.idleSince = time.Now()
		r.charge(r.bytes())
	case fasthttp.StateActive:
		r.socket.busy.Store(true)
		r.requests++
		r.busy = r.requests > 1 && time.Since(r.idleSince) < busyPause
		r.idleSince = time.Time{}
	case fasthttp.StateClosed:
		if !r.revived {
			r.serveAgain(outer)
			r.charge(0)
		}
	}
}

// bytes leaves out the buffers of a request. Thousands of streams would take the room of the series with pages
// that they never touch.
func (r *rest) bytes() int64 {
	if _, secure := r.conn.(*tls.Conn); secure {
		return connectionBytes + secureBytes + int64(r.socket.readMax)
	}
	return connectionBytes
}

func (r *rest) charge(bytes int64) {
	r.server.holder.Add(bytes - r.charged)
	r.charged = bytes
}

// read is step 1. Between requests fasthttp reads only when both of its buffers are empty.
func (r *rest) read(p []byte) (int, error) {
	if r.woken {
		r.woken = false
		return copy(p, r.first[:]), nil
	}
	if r.idleSince.IsZero() {
		return r.conn.Read(p)
	}
	awake := r.server.awake.Add(1)
	defer r.server.awake.Add(-1)
	if awake <= awakeMin || r.busy && awake <= awakeMax {
		return r.conn.Read(p)
	}
	r.resting.Store(true)
	return 0, io.EOF
}

func (r *rest) close() error {
	if r.resting.Load() {
		return nil
	}
	return r.conn.Close()
}

// serveAgain repeats steps 2 and 3 until the connection is closed.
func (r *rest) serveAgain(outer net.Conn) {
	r.revived = true
	r.server.revived.Add(1)
	defer r.server.revived.Add(-1)
	for r.resting.Swap(false) && r.await() {
		if err := r.server.http.ServeConn(outer); err != nil && !usual(err) {
			r.server.http.Logger.Printf("error when serving connection %q<->%q: %v", outer.LocalAddr(), outer.RemoteAddr(), err)
		}
	}
}

// await reports whether a request begins. Otherwise it closes the connection.
func (r *rest) await() bool {
	r.server.resting.Add(1)
	defer r.server.resting.Add(-1)
	keep := context.AfterFunc(r.server.stopping, func() { r.conn.Close() })
	n, _ := r.conn.Read(r.first[:]) // Without a byte the client has left, or its time is over.
	r.woken = keep() && n > 0
	if !r.woken {
		r.conn.Close()
	}
	return r.woken
}

// usual reports whether an error is of a kind that fasthttp's own workers do not log.
func usual(err error) bool {
	var network net.Error
	var small *fasthttp.ErrSmallBuffer
	badRequest := errors.As(err, &small) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, fasthttp.ErrBadTrailer)
	return errors.As(err, &network) || badRequest
}

// Numbers stands in for fasthttp's ConnID and ConnRequestNum, which begin anew after each rest.
func (r *rest) Numbers() (connection, request uint64) { return r.number, r.requests }

// plainConn is a socket that rests.
type plainConn struct {
	*boundedConn
	*rest
}

// Read implements net.Conn.
func (c *plainConn) Read(p []byte) (int, error) { return c.read(p) }

// Close implements net.Conn.
func (c *plainConn) Close() error { return c.close() }

// secureConn rests above TLS, which may have read the next request already and must not see an end.
type secureConn struct {
	*tls.Conn
	*rest
}

// Read implements net.Conn.
func (c *secureConn) Read(p []byte) (int, error) {
	if err := c.Handshake(); err != nil { // fasthttp logs it.
		return 0, err
	}
	return c.read(p)
}

// Close implements net.Conn.
func (c *secureConn) Close() error { return c.close() }
