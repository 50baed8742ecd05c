package cluster

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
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
// memberlist.Transport.
type transport struct {
	port      *wire.Port
	advertise netip.AddrPort
	lane      net.Listener

	packets chan *memberlist.Packet
	streams chan net.Conn
	life    context.Context
	end     context.CancelFunc
	running sync.WaitGroup
}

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

// ownAddress finds out at which address of the network others reach this node: where
// its name leads, if it leads here; else an address of this machine.
func ownAddress(ctx context.Context, port *wire.Port, address string) (netip.AddrPort, error) {
	bound, err := netip.ParseAddrPort(port.Addr().String())
	if err != nil {
		return bound, fmt.Errorf("address of the wire's port: %w", err)
	}
	if host, number, err := net.SplitHostPort(address); err == nil {
		n, err := strconv.ParseUint(number, 10, 16)
		if err != nil {
			return bound, fmt.Errorf("port of this node's address %s: %w", address, err)
		}
		bound = netip.AddrPortFrom(bound.Addr().Unmap(), cmp.Or(uint16(n), bound.Port()))
		if ip, err := netip.ParseAddr(host); err == nil && !ip.IsUnspecified() {
			return netip.AddrPortFrom(ip.Unmap().WithZone(""), bound.Port()), nil
		}
	}
	if !bound.Addr().IsUnspecified() {
		return bound, nil
	}
	if address != "" {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if conn, err := port.Dial(ctx, address, wire.ProtocolGossip); err == nil {
			defer conn.Close()
			there, err := netip.ParseAddrPort(conn.RemoteAddr().String())
			if err == nil && !there.Addr().Unmap().IsLoopback() { // as a machine's own name may be
				return netip.AddrPortFrom(there.Addr().Unmap().WithZone(""), bound.Port()), nil
			}
		}
	}
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		return bound, fmt.Errorf("look for an address of this machine: %w", err)
	}
	return netip.AddrPortFrom(reachable(addresses), bound.Port()), nil
}

// reachable returns the address by which others are likeliest to reach this machine.
func reachable(addresses []net.Addr) netip.Addr {
	best, rank := netip.IPv6Loopback(), 0
	for _, a := range addresses {
		prefix, err := netip.ParsePrefix(a.String())
		if err != nil {
			continue
		}
		ip, r := prefix.Addr().Unmap(), 0
		switch {
		case ip.IsLoopback() && ip.Is4():
			r = 1
		case !ip.IsGlobalUnicast():
		case ip.Is4() && ip.IsPrivate():
			r = 5
		case ip.Is4():
			r = 4
		case ip.IsPrivate():
			r = 3
		default:
			r = 2
		}
		if r > rank {
			best, rank = ip, r
		}
	}
	return best
}
