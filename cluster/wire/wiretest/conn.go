package wiretest

import (
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"
)

const (
	// pipeBytesMax is what a writer may be ahead of its reader.
	pipeBytesMax = 256 << 10
	// farBytesMax is the same for a link with a delay, where TCP widens its window.
	farBytesMax = 4 << 20
)

// pipe is one direction of a connection.
type pipe struct {
	net      *Network
	from, to netip.Addr
	delay    time.Duration

	mu      sync.Mutex
	content []byte
	flying  int  // bytes at the end of content that have not arrived
	ended   bool // by the writer
	ending  bool // The end has not arrived.
	left    bool // by the reader
	// Deadlines of the reader and of the writer.
	read, write time.Time
	changed     chan struct{} // closed when anything above changes
}

func newPipe(n *Network, from, to netip.Addr) *pipe {
	return &pipe{net: n, from: from, to: to, delay: n.delay(from, to), changed: make(chan struct{})}
}

func (p *pipe) change(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
	p.noteLocked()
}

// sendLocked has bytes at the end of content arrive after the delay.
func (p *pipe) sendLocked(bytes int) {
	if p.delay > 0 && bytes > 0 {
		p.flying += bytes
		time.AfterFunc(p.delay, func() { p.change(func() { p.flying -= bytes }) })
	}
}

func (p *pipe) noteLocked() {
	close(p.changed)
	p.changed = make(chan struct{})
}

// wait calls try until it is done, the deadline passes, or, with an error of try.
func (p *pipe) wait(deadline *time.Time, try func(cut bool) (done bool, err error)) error {
	for {
		cut, healed := p.net.cut(p.from, p.to)
		p.mu.Lock()
		done, err := try(cut)
		if done {
			p.noteLocked()
		}
		changed, until := p.changed, *deadline
		p.mu.Unlock()
		if done || err != nil {
			return err
		}
		var late <-chan time.Time
		if !until.IsZero() {
			left := time.Until(until)
			if left <= 0 {
				return os.ErrDeadlineExceeded
			}
			late = time.After(left)
		}
		select {
		case <-changed:
		case <-healed:
		case <-late:
		}
	}
}

type conn struct {
	in, out       *pipe
	local, remote netip.AddrPort
}

func (c *conn) Read(b []byte) (n int, err error) {
	err = c.in.wait(&c.in.read, func(cut bool) (bool, error) {
		switch {
		case c.in.left:
			return false, net.ErrClosed
		case cut:
			return false, nil
		case len(c.in.content) > c.in.flying:
			n = copy(b, c.in.content[:len(c.in.content)-c.in.flying])
			c.in.content = c.in.content[n:]
			return true, nil
		case c.in.ended && !c.in.ending && c.in.flying == 0:
			return false, io.EOF
		}
		return len(b) == 0, nil
	})
	return n, err
}

func (c *conn) Write(b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		err = c.out.wait(&c.out.write, func(cut bool) (bool, error) {
			if c.out.ended {
				return false, net.ErrClosed
			}
			if c.out.left && !cut {
				return false, io.ErrClosedPipe
			}
			if cut && c.out.net.isDead(c.out.from) {
				n = len(b)
				return true, nil
			}
			window := pipeBytesMax
			if c.out.delay > 0 {
				window = farBytesMax
			}
			more := min(len(b)-n, window-len(c.out.content))
			c.out.content = append(c.out.content, b[n:n+more]...)
			c.out.sendLocked(more)
			n += more
			return more > 0, nil
		})
	}
	return n, err
}

func (c *conn) Close() error {
	c.in.change(func() { c.in.left = true })
	c.out.change(func() {
		if !c.out.ended && c.out.delay > 0 {
			c.out.ending = true
			time.AfterFunc(c.out.delay, func() { c.out.change(func() { c.out.ending = false }) })
		}
		c.out.ended = true
	})
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *conn) SetDeadline(t time.Time) error {
	c.SetReadDeadline(t)
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.change(func() { c.in.read = t })
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.change(func() { c.out.write = t })
	return nil
}
