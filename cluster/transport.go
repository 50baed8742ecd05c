package cluster

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	packetBytesMax = 64 << 10
	// readPause is how long the receiver rests after an error.
	readPause = 10 * time.Millisecond
)

// transport lets memberlist speak over the wire's port. It implements
// memberlist.NodeAwareTransport.
type transport struct {
	port      *wire.Port
	advertise netip.AddrPort
	lane      net.Listener
	// route returns the IP address and port for a receiver. memberlist knows only what that one advertised at its start.
	route func(memberlist.Address) string

	packets chan *memberlist.Packet
	streams chan net.Conn
	life    context.Context
	end     context.CancelFunc
	running sync.WaitGroup
}

var _ memberlist.NodeAwareTransport = (*transport)(nil)

// stream is a connection that ends with the transport.
type stream struct {
	net.Conn
	forget func() bool
}

func (s stream) Close() error {
	s.forget()
	return s.Conn.Close()
}

func (t *transport) stream(conn net.Conn) net.Conn {
	return stream{conn, context.AfterFunc(t.life, func() { conn.Close() })}
}

func newTransport(port *wire.Port) *transport {
	t := &transport{
		port: port, lane: port.Accept(wire.ProtocolGossip),
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn),
	}
	t.life, t.end = context.WithCancel(context.Background())
	t.running.Go(t.accept)
	t.running.Go(t.receive)
	return t
}

func (t *transport) accept() {
	for {
		conn, err := t.lane.Accept()
		if err != nil {
			return
		}
		select {
		case t.streams <- t.stream(conn):
		case <-t.life.Done():
			conn.Close()
			return
		}
	}
}

func (t *transport) receive() {
	buffer := make([]byte, packetBytesMax)
	for {
		n, from, err := t.port.Packets().ReadFrom(buffer)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // such as the news that nobody listens where a packet went
			if !sleep.For(t.life, readPause) {
				return
			}
			continue
		}
		select {
		case t.packets <- &memberlist.Packet{Buf: bytes.Clone(buffer[:n]), From: from, Timestamp: time.Now()}:
		case <-t.life.Done():
			return
		}
	}
}

func (t *transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return t.advertise.Addr().AsSlice(), int(t.advertise.Port()), nil
}

func (t *transport) WriteTo(b []byte, address string) (time.Time, error) {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return time.Time{}, err
	}
	_, err = t.port.Packets().WriteTo(b, net.UDPAddrFromAddrPort(to))
	return time.Now(), err
}

func (t *transport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, t.route(to))
}

func (t *transport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(t.route(to), timeout)
}

func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

func (t *transport) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(t.life, timeout)
	defer cancel()
	conn, err := t.port.Dial(ctx, address, wire.ProtocolGossip)
	if err != nil {
		return nil, err
	}
	return t.stream(conn), nil
}

func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

func (t *transport) Shutdown() error {
	t.end()
	err := t.lane.Close()
	if e := t.port.Packets().Close(); !errors.Is(e, net.ErrClosed) {
		err = errors.Join(err, e)
	}
	t.running.Wait()
	return err
}
