package mongo

import (
	"bufio"
	"context"
	"io"
	"net"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/keys/api/mongo/wire"
)

const (
	messageBytesMax = 48_000_000
	// guestBytesMax bounds a message before the login.
	guestBytesMax = 16 << 10
	// smallBytes is the size up to which a message or a batch needs none of the shared memory.
	smallBytes = 64 << 10
	// keptBytesMax bounds the buffer for replies that an idle connection keeps.
	keptBytesMax = 16 << 10
	// A message has to move pieceBytes within pieceTimeMax, in both directions.
	pieceBytes   = 256 << 10
	pieceTimeMax = 30 * time.Second
	// guestIdleMax ends silent connections without a login. Drivers monitor over such ones.
	// It does not run while a hello waits.
	guestIdleMax = 5 * time.Minute
	// watchAfter is how long a read runs before the connection is watched for its end.
	watchAfter = 200 * time.Millisecond
	refusalMax = 2 * time.Second
)

// connection is one client. Only its goroutine uses it, but for running.
type connection struct {
	server    *Server
	conn      net.Conn
	in        *bufio.Reader
	client    string // its address
	encrypted bool
	forwarded bool // by another node
	hangUp    bool // it ends after the reply
	upstream  *upstream
	id        int32
	replies   int32
	out       []byte      // kept between small replies
	reserved  int64       // of Server.buffers, until the reply is sent
	timeout   *time.Timer // closes conn
	peeked    chan struct{}

	write      pendingWrite
	transacted bool // it has run a command of a transaction

	login    Login
	exchange *exchange
	running  atomic.Pointer[operation]
}

func newConnection(s *Server, conn net.Conn) *connection {
	return &connection{server: s, conn: conn, in: bufio.NewReader(conn), client: conn.RemoteAddr().String(), id: s.lastConnection.Add(1)}
}

func (c *connection) serve(ctx context.Context) {
	hangUp := func() { _ = c.conn.Close() }
	c.timeout = time.AfterFunc(guestIdleMax, hangUp)
	stop := context.AfterFunc(ctx, hangUp)
	defer func() {
		if cause := recover(); cause != nil { // the client learns that the outcome is unknown
			c.server.options.Logger.Error("a MongoDB command panicked", "panic", cause, "stack", string(debug.Stack()))
		}
		stop()
		c.timeout.Stop()
		hangUp()
		c.leaveLeader()
		c.endWatch()
		c.release()
	}()
	for c.answer(ctx) {
		c.release()
	}
}

// answer serves one message and reports whether the connection goes on.
func (c *connection) answer(ctx context.Context) bool {
	message, err := c.read(ctx)
	if err != nil {
		return false
	}
	r := &request{server: c.server, connection: c, message: message}
	if r.Request, err = wire.Parse(message); err != nil {
		return false
	}
	c.server.bytesIn.Add(int64(len(message)))
	r.beginReply(c.out[:0])
	if err = r.run(ctx); err != nil {
		if ctx.Err() != nil && !c.forwarded {
			// The node stops. After an error with a known topologyVersion, a driver would spend its only retry here.
			return false
		}
		r.logRefusal(err)
		r.replyError(err)
	}
	if r.NoReply {
		return !c.hangUp
	}
	if c.replies++; !r.relayed {
		r.endReply(c.replies)
	}
	c.server.bytesOut.Add(int64(len(r.out) + r.unread))
	if cap(r.out) <= keptBytesMax {
		c.out = r.out
	}
	return c.send(r.out, r.unread) == nil && !c.hangUp
}

// send writes a reply. The unread rest of a leader's reply passes through the same buffer.
func (c *connection) send(start []byte, unread int) error {
	for piece := start; ; {
		if err := c.move(piece, c.conn.Write); err != nil || unread == 0 {
			return err
		}
		piece = start[:min(len(start), unread)]
		if _, err := io.ReadFull(c.upstream, piece); err != nil {
			return err
		}
		unread -= len(piece)
	}
}

// read returns the next message in memory of its own, because cursors keep parts of it.
func (c *connection) read(ctx context.Context) ([]byte, error) {
	c.timeout.Stop()
	most := messageBytesMax
	if c.login == nil && c.server.needsLogin() {
		most = guestBytesMax
		c.timeout.Reset(guestIdleMax)
	}
	c.endWatch()
	header, err := c.in.Peek(4)
	if err != nil {
		return nil, err
	}
	length, err := wire.Length(header, most)
	if err != nil {
		return nil, err
	}
	if length > smallBytes {
		if err := c.server.buffers.Acquire(ctx, int64(length)); err != nil {
			return nil, err
		}
		c.reserved = int64(length)
		c.server.account.Add(c.reserved)
	}
	message := make([]byte, length)
	if length <= c.in.Buffered() { // it needs no timer
		c.timeout.Stop()
		_, err = io.ReadFull(c.in, message)
		return message, err
	}
	return message, c.move(message, func(piece []byte) (int, error) { return io.ReadFull(c.in, piece) })
}

// move reads or writes data in pieces, so that a stalled client frees its memory soon.
func (c *connection) move(data []byte, transfer func([]byte) (int, error)) error {
	defer c.timeout.Stop()
	for len(data) > 0 {
		c.timeout.Reset(pieceTimeMax)
		n, err := transfer(data[:min(len(data), pieceBytes)])
		if err != nil {
			return err
		}
		data = data[n:]
	}
	return nil
}

// reserve takes shared memory for the reply if there is some. It does not wait.
func (c *connection) reserve(bytes int64) bool {
	if !c.server.buffers.TryAcquire(bytes) {
		return false
	}
	c.reserved += bytes
	c.server.account.Add(bytes)
	return true
}

func (c *connection) release() {
	if c.reserved > 0 {
		c.server.account.Give(c.reserved)
		c.server.buffers.Release(c.reserved)
		c.reserved = 0
	}
}

// watch calls left if the client closes the connection before stop is called. That is how
// drivers cancel a read.
func (c *connection) watch(left func()) (stop func()) {
	peeked := make(chan struct{})
	timer := time.AfterFunc(watchAfter, func() {
		defer close(peeked)
		if _, err := c.in.Peek(1); err != nil {
			left()
		}
	})
	return func() {
		if !timer.Stop() {
			c.peeked = peeked
		}
	}
}

// endWatch waits until a watch has seen the next message or the end, and has left the reader.
func (c *connection) endWatch() {
	if c.peeked != nil {
		<-c.peeked
		c.peeked = nil
	}
}

// Refuse answers a client's first message with an error, and closes the connection.
func Refuse(conn net.Conn, why error) {
	defer conn.Close()
	defer time.AfterFunc(refusalMax, func() { _ = conn.Close() }).Stop()
	message, err := readSmall(conn)
	var r request
	if err == nil {
		r.Request, err = wire.Parse(message)
	}
	if err == nil {
		r.beginReply(nil)
		r.replyError(why)
		_, _ = conn.Write(r.endReply(1)) // the connection ends either way
	}
}

// readSmall reads a message or a document that a guest may send.
func readSmall(from io.Reader) ([]byte, error) {
	data, _, err := readStart(from, nil, guestBytesMax)
	return data, err
}

// readStart reads up to smallBytes of what begins with its own length.
func readStart(from io.Reader, buffer []byte, most int) (start []byte, length int, err error) {
	start = append(buffer, 0, 0, 0, 0)
	if _, err = io.ReadFull(from, start); err == nil {
		length, err = wire.Length(start, most)
	}
	if err != nil {
		return nil, 0, err
	}
	size := min(length, smallBytes)
	start = slices.Grow(start, size-4)[:size]
	_, err = io.ReadFull(from, start[4:])
	return start, length, err
}
