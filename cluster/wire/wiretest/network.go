package wiretest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"time"
)

// Network connects hosts, which have addresses of loopback.
type Network struct {
	mu        sync.Mutex
	random    *rand.Rand
	lost      float64
	hosts     map[string]netip.Addr // by name
	cuts      map[[2]netip.Addr]bool
	dead      map[netip.Addr]bool
	delays    map[[2]netip.Addr]time.Duration
	listeners map[netip.AddrPort]*listener
	packets   map[netip.AddrPort]*packetConn
	changed   chan struct{} // closed when cuts change
	port      uint16        // given last
}

// New returns a network without hosts.
func New(seed uint64) *Network {
	return &Network{
		random: rand.New(rand.NewPCG(seed, 0)), hosts: map[string]netip.Addr{}, cuts: map[[2]netip.Addr]bool{},
		listeners: map[netip.AddrPort]*listener{}, packets: map[netip.AddrPort]*packetConn{},
		delays: map[[2]netip.Addr]time.Duration{}, dead: map[netip.Addr]bool{}, changed: make(chan struct{}), port: 40000,
	}
}

// Host returns the network as the host of that name and address sees it. A name
// that is given anew moves to the new address.
func (n *Network) Host(name, address string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	at := netip.MustParseAddr(address)
	n.hosts[name] = at
	return &Host{net: n, at: at}
}

// Lose makes a share of all packets disappear.
func (n *Network) Lose(share float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lost = share
}

// Cut stops, or lets through again, what one address sends to another. Streams go on
// where they stopped, as TCP does.
func (n *Network) Cut(from, to string, cut bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cuts[[2]netip.Addr{netip.MustParseAddr(from), netip.MustParseAddr(to)}] = cut
	close(n.changed)
	n.changed = make(chan struct{})
}

// SetDead says whether the process at an address counts as killed while it still runs. What it
// writes to a cut stream is lost, and does not arrive when the cut ends.
func (n *Network) SetDead(address string, dead bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dead[netip.MustParseAddr(address)] = dead
}

func (n *Network) isDead(at netip.Addr) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.dead[at]
}

// Delay sets how long packets, and the bytes of new connections, take from one address to another.
// A dial takes a round trip.
func (n *Network) Delay(from, to string, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delays[[2]netip.Addr{netip.MustParseAddr(from), netip.MustParseAddr(to)}] = d
}

func (n *Network) delay(from, to netip.Addr) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.delays[[2]netip.Addr{from, to}]
}

func (n *Network) cut(from, to netip.Addr) (bool, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cuts[[2]netip.Addr{from, to}], n.changed
}

func (n *Network) resolve(address string) (netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return netip.AddrPort{}, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if at, ok := n.hosts[host]; ok {
		host = at.String()
	}
	at, err := netip.ParseAddrPort(net.JoinHostPort(host, port))
	if err != nil {
		return at, fmt.Errorf("lookup %s: no such host", host)
	}
	return at, nil
}

func (n *Network) freePortLocked(at netip.AddrPort) netip.AddrPort {
	if at.Port() != 0 {
		return at
	}
	n.port++
	return netip.AddrPortFrom(at.Addr(), n.port)
}

// Host implements wire.Network.
type Host struct {
	net *Network
	at  netip.Addr
}

var errInUse = errors.New("address already in use")

// Listen implements wire.Network.
func (h *Host) Listen(_ context.Context, address string) (net.Listener, error) {
	at, err := h.net.resolve(address)
	if err != nil {
		return nil, err
	}
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	at = h.net.freePortLocked(at)
	if h.net.listeners[at] != nil {
		return nil, fmt.Errorf("listen on %s: %w", at, errInUse)
	}
	l := &listener{net: h.net, at: at, conns: make(chan net.Conn, 16), closed: make(chan struct{})}
	h.net.listeners[at] = l
	return l, nil
}

// Dial implements wire.Network.
func (h *Host) Dial(ctx context.Context, address string) (net.Conn, error) {
	to, err := h.net.resolve(address)
	if err != nil {
		return nil, err
	}
	for {
		there, changed := h.net.cut(h.at, to.Addr())
		back, _ := h.net.cut(to.Addr(), h.at)
		if !there && !back {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, fmt.Errorf("dial %s: %w", to, ctx.Err())
		}
	}
	if trip := h.net.delay(h.at, to.Addr()) + h.net.delay(to.Addr(), h.at); trip > 0 {
		select {
		case <-time.After(trip):
		case <-ctx.Done():
			return nil, fmt.Errorf("dial %s: %w", to, ctx.Err())
		}
	}
	h.net.mu.Lock()
	l := h.net.listeners[to]
	from := h.net.freePortLocked(netip.AddrPortFrom(h.at, 0))
	h.net.mu.Unlock()
	if l == nil {
		return nil, fmt.Errorf("dial %s: connection refused", to)
	}
	out, in := newPipe(h.net, from.Addr(), to.Addr()), newPipe(h.net, to.Addr(), from.Addr())
	select {
	case l.conns <- &conn{in: out, out: in, local: to, remote: from}:
		return &conn{in: in, out: out, local: from, remote: to}, nil
	case <-l.closed:
		return nil, fmt.Errorf("dial %s: connection refused", to)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// ListenPacket implements wire.Network.
func (h *Host) ListenPacket(_ context.Context, address string) (net.PacketConn, error) {
	at, err := h.net.resolve(address)
	if err != nil {
		return nil, err
	}
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if h.net.packets[at] != nil {
		return nil, fmt.Errorf("listen on %s: %w", at, errInUse)
	}
	p := &packetConn{net: h.net, at: at, in: make(chan packet, 1024), closed: make(chan struct{})}
	h.net.packets[at] = p
	return p, nil
}

type listener struct {
	net    *Network
	at     netip.AddrPort
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.once.Do(func() {
		l.net.mu.Lock()
		delete(l.net.listeners, l.at)
		l.net.mu.Unlock()
		close(l.closed)
		for {
			select {
			case c := <-l.conns:
				c.Close()
			default:
				return
			}
		}
	})
	return nil
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.at) }

type packet struct {
	content []byte
	from    netip.AddrPort
}

type packetConn struct {
	net    *Network
	at     netip.AddrPort
	in     chan packet
	closed chan struct{}
	once   sync.Once
}

func (p *packetConn) ReadFrom(b []byte) (int, net.Addr, error) {
	select {
	case got := <-p.in:
		return copy(b, got.content), net.UDPAddrFromAddrPort(got.from), nil
	case <-p.closed:
		return 0, nil, net.ErrClosed
	}
}

func (p *packetConn) WriteTo(b []byte, to net.Addr) (int, error) {
	at, err := netip.ParseAddrPort(to.String())
	if err != nil {
		return 0, err
	}
	if cut, _ := p.net.cut(p.at.Addr(), at.Addr()); cut {
		return len(b), nil
	}
	p.net.mu.Lock()
	other, lost := p.net.packets[at], p.net.random.Float64() < p.net.lost
	p.net.mu.Unlock()
	if other == nil || lost {
		return len(b), nil
	}
	sent := packet{content: append([]byte(nil), b...), from: p.at}
	arrive := func() {
		select {
		case other.in <- sent:
		default: // as a full socket
		}
	}
	if d := p.net.delay(p.at.Addr(), at.Addr()); d > 0 {
		time.AfterFunc(d, arrive)
	} else {
		arrive()
	}
	return len(b), nil
}

func (p *packetConn) Close() error {
	p.once.Do(func() {
		p.net.mu.Lock()
		defer p.net.mu.Unlock()
		delete(p.net.packets, p.at)
		close(p.closed)
	})
	return nil
}

func (p *packetConn) LocalAddr() net.Addr { return net.UDPAddrFromAddrPort(p.at) }

var errNoDeadlines = errors.New("packets of the simulated network have no deadlines")

func (p *packetConn) SetDeadline(time.Time) error      { return errNoDeadlines }
func (p *packetConn) SetReadDeadline(time.Time) error  { return errNoDeadlines }
func (p *packetConn) SetWriteDeadline(time.Time) error { return errNoDeadlines }
