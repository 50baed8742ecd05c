package wire

import (
	"bytes"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/varve-db/varve/internal/sleep"
)

// protocolPackets carries packets where UDP cannot: see streamed.
const protocolPackets = "varve-packets"

const (
	packetBytesMax = 64 << 10
	packetsWaiting = 64  // to one address
	packetsComing  = 512 // from all
	packetPeersMax = 256
	packetIdleMax  = 30 * time.Second
	// packetPause is how long an address rests that was not reached.
	packetPause = time.Second
)

// streamed is a net.PacketConn over connections of the port. It stands in for UDP
// where nodes know each other by the operator's certificates: they share no secret
// then that packets could be encrypted with. Like UDP it never blocks a sender, and
// loses what it cannot deliver.
type streamed struct {
	port *Port
	lane net.Listener
	in   chan packet

	closed chan struct{}

	mu  sync.Mutex
	out map[string]chan []byte // by address; nil once closed
}

type packet struct {
	content []byte
	from    net.Addr
}

func newStreamed(p *Port) *streamed {
	s := &streamed{
		port: p, lane: p.Accept(protocolPackets),
		in: make(chan packet, packetsComing), closed: make(chan struct{}), out: map[string]chan []byte{},
	}
	p.running.Go(s.accept)
	return s
}

func (s *streamed) accept() {
	for {
		conn, err := s.lane.Accept()
		if err != nil {
			return
		}
		s.port.running.Go(func() { s.receive(conn) })
	}
}

// receive reads packets, and says each second that somebody does.
func (s *streamed) receive(conn net.Conn) {
	l := newLink(nil, conn)
	defer l.close()
	defer s.port.onClose(l.close)()
	s.port.running.Go(func() {
		defer l.close()
		for tick := time.NewTicker(alivePause); ; {
			select {
			case <-l.done:
				tick.Stop()
				return
			case <-tick.C:
				if send(l.out, nil) != nil {
					return
				}
			}
		}
	})
	for {
		content, err := readFrame(l.in)
		if err != nil {
			return
		}
		if len(content) == 0 {
			continue
		}
		select {
		case s.in <- packet{content, conn.RemoteAddr()}:
		default:
		}
	}
}

// ReadFrom implements net.PacketConn.
func (s *streamed) ReadFrom(b []byte) (int, net.Addr, error) {
	select {
	case p := <-s.in:
		return copy(b, p.content), p.from, nil
	case <-s.closed:
		return 0, nil, net.ErrClosed
	}
}

// WriteTo implements net.PacketConn.
func (s *streamed) WriteTo(b []byte, to net.Addr) (int, error) {
	if len(b) > packetBytesMax {
		return 0, errors.New("the packet is too large")
	}
	address := to.String()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.out == nil {
		return 0, net.ErrClosed
	}
	queue := s.out[address]
	if queue == nil {
		if len(s.out) >= packetPeersMax {
			return len(b), nil
		}
		queue = make(chan []byte, packetsWaiting)
		s.out[address] = queue
		s.port.running.Go(func() {
			s.carry(address, queue)
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.out, address)
		})
	}
	select {
	case queue <- bytes.Clone(b):
	default:
	}
	return len(b), nil
}

// carry sends what comes for an address until nothing does any more.
func (s *streamed) carry(address string, queue <-chan []byte) {
	conn, err := s.port.Dial(s.port.life, address, protocolPackets)
	if err != nil {
		sleep.For(s.port.life, packetPause)
		return
	}
	l := newLink(nil, conn)
	defer l.close()
	defer s.port.onClose(l.close)()
	s.port.running.Go(func() { // notices a dead peer, which TCP would do after minutes
		defer l.close()
		for {
			if _, err := readFrame(l.in); err != nil {
				return
			}
		}
	})
	idle := time.NewTimer(packetIdleMax)
	defer idle.Stop()
	alive := time.NewTicker(alivePause)
	defer alive.Stop()
	for {
		var err error
		select {
		case content := <-queue:
			idle.Reset(packetIdleMax)
			err = send(l.out, content)
		case <-alive.C:
			err = send(l.out, nil)
		case <-idle.C:
			return
		case <-l.done:
			return
		}
		if err != nil {
			return
		}
	}
}

// Close implements net.PacketConn. Connections end with the port, or when idle.
func (s *streamed) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.out != nil {
		s.out = nil
		close(s.closed)
	}
	return s.lane.Close()
}

// LocalAddr implements net.PacketConn.
func (s *streamed) LocalAddr() net.Addr { return s.port.Addr() }

var errNoDeadlines = errors.New("packets over connections have no deadlines")

// SetDeadline implements net.PacketConn.
func (s *streamed) SetDeadline(time.Time) error { return errNoDeadlines }

// SetReadDeadline implements net.PacketConn.
func (s *streamed) SetReadDeadline(time.Time) error { return errNoDeadlines }

// SetWriteDeadline implements net.PacketConn.
func (s *streamed) SetWriteDeadline(time.Time) error { return errNoDeadlines }
