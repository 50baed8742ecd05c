package wire

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/varve-db/varve/internal/sleep"
)

// The protocols of a cluster.
const (
	ProtocolLog    = "varve-log"
	ProtocolHTTP   = "http/1.1"
	ProtocolGossip = "varve-gossip"
)

const (
	// shakingMax bounds connections that have not been taken by their protocol yet.
	shakingMax = 256
	// shakeMax is how long a connection may take until it is.
	shakeMax = 10 * time.Second
	// dialMax is how long Dial waits if its context does not end earlier.
	dialMax = 5 * time.Second
	// acceptPause is how long the listener rests when the system has no connection
	// to give, as with too many open files.
	acceptPause = 10 * time.Millisecond
	// packetTries is how often a port that the system chose may be taken for packets.
	packetTries = 20
	// shakeUsual is more than a handshake takes. A caller that gives up sooner learns nothing about the path.
	shakeUsual = time.Second
	// refusedProtocol is in the errors of crypto/tls on both sides, if the listener lacks the protocol.
	refusedProtocol = "application protocol"
)

// Options are where a node listens, and how nodes know each other.
type Options struct {
	Address string // host:port; port 0: any
	Credentials
	// NoPackets opens the port for connections only. Packets then returns nil.
	NoPackets bool
	// MayDial returns why no connection but the gossip's may go to an address, or nil. It may be nil itself.
	MayDial func(address string) error

	Network Network          // default: TCP
	Now     func() time.Time // judges the operator's certificates; default: time.Now
	Log     *slog.Logger     // default: none
}

// Port is the one address by which other nodes reach this one.
type Port struct {
	network  Network
	listener net.Listener
	packets  net.PacketConn
	prover   *prover
	log      *slog.Logger
	notices  *notices
	mayDial  func(address string) error

	life    context.Context
	end     context.CancelFunc
	running sync.WaitGroup
	shaking chan struct{} // a place for each connection that nobody has taken yet

	mu    sync.Mutex
	lanes map[string]*lane
}

// Listen opens the port, for TCP and UDP. Close ends it.
func Listen(ctx context.Context, o Options) (*Port, error) {
	if o.Network == nil {
		o.Network = TCP{}
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	prover, err := newProver(o.Credentials, o.Now)
	if err != nil {
		return nil, err
	}
	p := &Port{
		network: o.Network, prover: prover, log: o.Log, notices: newNotices(o.Now), mayDial: o.MayDial,
		shaking: make(chan struct{}, shakingMax), lanes: map[string]*lane{},
	}
	p.life, p.end = context.WithCancel(context.Background())
	if err := p.open(ctx, o.Address, o.NoPackets); err != nil {
		p.end()
		return nil, err
	}
	p.running.Go(p.accept)
	return p, nil
}

// open finds a port number that is free for connections and for packets.
func (p *Port) open(ctx context.Context, address string, noPackets bool) error {
	for try := 1; ; try++ {
		l, err := p.network.Listen(ctx, address)
		if err != nil {
			return fmt.Errorf("listen for other nodes: %w", err)
		}
		if p.prover.open && !loopback(l.Addr()) {
			l.Close()
			return fmt.Errorf("listen for other nodes on %s: without a secret or certificates only this machine may connect: "+
				"name a secret file, the same on all nodes, or listen on 127.0.0.1", address)
		}
		if noPackets {
			p.listener = l
			return nil
		}
		if p.prover.root == nil {
			p.listener = l
			p.packets = newStreamed(p)
			return nil
		}
		packets, err := p.network.ListenPacket(ctx, l.Addr().String())
		if err == nil {
			p.listener, p.packets = l, packets
			return nil
		}
		l.Close()
		if _, number, _ := net.SplitHostPort(address); number != "0" || try == packetTries {
			return fmt.Errorf("listen for packets of other nodes: %w", err)
		}
	}
}

// Addr is where the port listens.
func (p *Port) Addr() net.Addr { return p.listener.Addr() }

// Packets are sent and received at the port's number over UDP. They come from
// anybody: encrypt them with Key. Where there is no Key they go over connections of
// this port, encrypted already. Who reads them may close them before the port.
func (p *Port) Packets() net.PacketConn { return p.packets }

// Key derives 32 bytes for a purpose from the secret that all nodes share. With
// certificates of the operator there is none, and Key returns nil.
func (p *Port) Key(purpose string) []byte {
	if p.prover.root == nil {
		return nil
	}
	return p.prover.key(purpose)
}

// Accept returns the connections of a protocol. Until then others are refused that
// ask for it. Two calls for one protocol share its connections.
func (p *Port) Accept(protocol string) net.Listener {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.lanes[protocol]
	if l == nil {
		l = &lane{port: p, protocol: protocol, conns: make(chan net.Conn), closed: make(chan struct{})}
		p.lanes[protocol] = l
	}
	return l
}

// Dial connects to another node's port. It returns once the other side has proved
// itself; whether that side takes this node is seen at the first read.
func (p *Port) Dial(ctx context.Context, address, protocol string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialMax)
	defer cancel()
	defer context.AfterFunc(p.life, cancel)()
	if p.life.Err() != nil {
		return nil, net.ErrClosed
	}
	if p.mayDial != nil && protocol != ProtocolGossip {
		if err := p.mayDial(address); err != nil {
			return nil, fmt.Errorf("connect to %s: %w", address, err)
		}
	}
	raw, err := p.connect(ctx, address)
	if err != nil {
		return nil, err // names the address
	}
	if p.prover.open && !loopback(raw.RemoteAddr()) {
		raw.Close()
		return nil, fmt.Errorf("connect to %s: without a secret or certificates only nodes on this machine can be reached", address)
	}
	conn := tls.Client(raw, p.identity().config(protocol))
	connected := time.Now()
	if err := conn.HandshakeContext(ctx); err != nil {
		raw.Close()
		if errors.Is(err, context.DeadlineExceeded) && time.Since(connected) >= shakeUsual {
			// The handshake has the first packets of full size.
			err = fmt.Errorf("TCP connects, but the TLS handshake hangs (if the node runs, check the MTU: the path may drop large packets): %w", err)
		}
		return nil, fmt.Errorf("connect to %s: %w", address, explained(err))
	}
	return conn, nil
}

// explained adds what an alert of the other side means here.
func explained(err error) error {
	var alert *net.OpError
	if !errors.As(err, &alert) || alert.Op != "remote error" {
		return err
	}
	if strings.Contains(alert.Err.Error(), refusedProtocol) {
		return fmt.Errorf("the other node does not accept such connections now: %w", err)
	}
	return fmt.Errorf("the other node does not accept this node's certificate (have both the same secret or CA?): %w", err)
}

// Close ends the port and whoever waits in Accept. Connections that Accept or Dial
// returned belong to their callers.
func (p *Port) Close() error {
	p.end()
	err := ignoreClosed(p.listener.Close())
	if p.packets != nil {
		err = errors.Join(err, ignoreClosed(p.packets.Close()))
	}
	p.running.Wait()
	return err
}

// onClose calls end when the port closes, unless the returned function came first.
func (p *Port) onClose(end func()) (forget func() bool) { return context.AfterFunc(p.life, end) }

func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// LoadCertificates reads the operator's certificates, if there are any. After an error the former ones stay in use.
func (p *Port) LoadCertificates() error {
	if p.prover.root != nil {
		return nil
	}
	p.prover.mu.Lock()
	defer p.prover.mu.Unlock()
	return p.prover.load()
}

// identity logs why changed certificates are not used.
func (p *Port) identity() *identity {
	id, err := p.prover.identity()
	if err != nil && p.notices.due(err.Error()) {
		p.log.Warn("changed certificates of the cluster are not used", "error", err)
	}
	return id
}

func (p *Port) accept() {
	for {
		conn, err := p.listener.Accept()
		if p.life.Err() != nil {
			if err == nil {
				conn.Close()
			}
			return
		}
		if err != nil {
			if p.notices.due(err.Error()) {
				p.log.Warn("connection of another node not accepted", "error", err)
			}
			sleep.For(p.life, acceptPause)
			continue
		}
		select {
		case p.shaking <- struct{}{}:
		default:
			conn.Close()
			continue
		}
		p.running.Go(func() {
			defer func() { <-p.shaking }()
			p.shake(conn)
		})
	}
}

// shake finds out who connects and for which protocol, and hands the connection on.
func (p *Port) shake(raw net.Conn) {
	ctx, cancel := context.WithTimeout(p.life, shakeMax)
	defer cancel()
	conn := tls.Server(raw, p.identity().config(p.protocols()...))
	if err := conn.HandshakeContext(ctx); err != nil {
		raw.Close()
		// A balancer that looks whether the port is open says nothing.
		if !errors.Is(err, io.EOF) && p.life.Err() == nil && p.notices.failureDue(err.Error()) {
			p.log.Warn("connection of another node refused", "from", raw.RemoteAddr().String(), "error", explained(err))
		}
		return
	}
	p.mu.Lock()
	l := p.lanes[conn.ConnectionState().NegotiatedProtocol]
	p.mu.Unlock()
	if l != nil {
		select {
		case l.conns <- conn:
			return
		case <-l.closed:
		case <-ctx.Done():
		}
	}
	raw.Close()
}

func (p *Port) protocols() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	names := slices.AppendSeq(make([]string, 0, len(p.lanes)+1), maps.Keys(p.lanes))
	// Without any name every client would be taken, whatever it asks for.
	return append(names, "varve-none")
}

// lane is the listener of one protocol.
type lane struct {
	port     *Port
	protocol string
	conns    chan net.Conn
	closed   chan struct{}
	once     sync.Once
}

// Accept implements net.Listener.
func (l *lane) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
	case <-l.port.life.Done():
	}
	return nil, net.ErrClosed
}

// Close implements net.Listener. The protocol is refused from then on.
func (l *lane) Close() error {
	l.once.Do(func() {
		close(l.closed)
		l.port.mu.Lock()
		defer l.port.mu.Unlock()
		delete(l.port.lanes, l.protocol)
	})
	return nil
}

// Addr implements net.Listener.
func (l *lane) Addr() net.Addr { return l.port.Addr() }
