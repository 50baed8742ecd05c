package listener

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	handshakeMax = 10 * time.Second
	acceptPause  = 25 * time.Millisecond
)

// Gate says how the node is protected. The Gate of server/auth is one.
type Gate interface {
	Guarded() bool
	NeedsLogin() bool
	TLS() *tls.Config
}

// Options describe a Port. All have to be set.
type Options struct {
	Network       wire.Network // default: the machine's
	Protocol      string       // for messages, such as "Redis"
	Section       string       // of its settings, such as "redis"
	Listen        string
	SocketMode    fs.FileMode // if it is not 0, Listen is the path of a Unix socket with these permissions
	ProtectedMode bool
	ClientsMax    int // as configured
	// Files is how many files the process may open, or 0 if that is not known. The port serves at
	// most one client for each FilesPerClient of them, which leaves the rest to HTTP and the store.
	Files, FilesPerClient int
	// ClientsAssured may exceed that share, because nothing else needs their files. It may be 0.
	ClientsAssured int
	Gate           Gate
	Log            *slog.Logger
}

// Port is a listener for the clients of one protocol.
type Port struct {
	options  Options
	listener net.Listener
}

// Open takes the port. It warns if other machines reach the port and need no credentials.
func Open(ctx context.Context, o Options) (*Port, error) {
	listener, err := o.listen(ctx)
	if err != nil {
		return nil, fmt.Errorf("listen for %s clients on %s: %w", o.Protocol, o.Listen, err)
	}
	if most := max(o.Files/max(o.FilesPerClient, 1), o.ClientsAssured); most > 0 && most < o.ClientsMax {
		o.Log.Warn("few files may be open, so fewer "+o.Protocol+" clients are served",
			"files", o.Files, "clients", most, o.Section+".max-clients", o.ClientsMax)
		o.ClientsMax = most
	}
	p := &Port{options: o, listener: listener}
	o.Log.Info("accepting "+o.Protocol+" clients", o.Section+"_address", p.Address(),
		"tls", p.tls() != nil, "authentication", o.Gate.Guarded())
	switch {
	case AddrPort(listener.Addr()).Addr().IsLoopback() || o.Gate.Guarded():
	case o.ProtectedMode:
		o.Log.Warn(o.Protocol + " clients of other machines are refused: add users to web.config.file, or set " + o.Section + ".protected-mode=false")
	default:
		o.Log.Warn(o.Protocol + " clients of other machines need no credentials: whoever reaches the port can read and write all keys")
	}
	return p, nil
}

func (o *Options) listen(ctx context.Context) (net.Listener, error) {
	switch {
	case o.SocketMode != 0:
		return listenUnix(ctx, o.Listen, o.SocketMode)
	case o.Network == nil:
		return wire.TCP{}.Listen(ctx, o.Listen)
	}
	return o.Network.Listen(ctx, o.Listen)
}

// tls returns nil for a Unix socket, over which clients do not speak it.
func (p *Port) tls() *tls.Config {
	if p.options.SocketMode != 0 {
		return nil
	}
	return p.options.Gate.TLS()
}

// Listener returns the port's connections, before TLS.
func (p *Port) Listener() net.Listener { return p.listener }

// ClientsMax returns how many clients the port may serve, given the limit on open files.
func (p *Port) ClientsMax() int { return p.options.ClientsMax }

// Address returns the address that the port listens on.
func (p *Port) Address() string { return p.listener.Addr().String() }

// Secure does the TLS handshake. It returns conn itself if the port has no TLS.
func (p *Port) Secure(ctx context.Context, conn net.Conn) (net.Conn, error) {
	settings := p.tls()
	if settings == nil {
		return conn, nil
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeMax)
	defer cancel()
	secure := tls.Server(conn, settings)
	return secure, secure.HandshakeContext(ctx)
}

// Protects reports whether protected mode refuses a client.
func (p *Port) Protects(remote net.Addr) bool { return p.ProtectsHTTP(remote, noHost) }

// ProtectsHTTP is Protects for a request with a Host header.
func (p *Port) ProtectsHTTP(remote net.Addr, host string) bool {
	return Protects(p.options.ProtectedMode, p.options.Gate, remote, host)
}

// ProtectedMessage tells a refused client what the operator can do.
func (p *Port) ProtectedMessage() string {
	return "Varve runs in protected mode: without credentials it accepts " + p.options.Protocol + " clients of its own machine only. " +
		"Add users or tokens to web.config.file, or start with --" + p.options.Section + ".protected-mode=false"
}

// Close frees the port. It may be called twice.
func (p *Port) Close() error {
	if err := p.listener.Close(); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

// Accept serves up to most connections at a time and closes further ones. When ctx ends, it
// closes the listener and all connections, and waits for serve.
func Accept(ctx context.Context, l net.Listener, most int, serve func(context.Context, net.Conn)) {
	defer closeWith(ctx, l)()
	var running sync.WaitGroup
	defer running.Wait()
	places := make(chan struct{}, most)
	for {
		conn, err := l.Accept()
		if err != nil { // most likely, too many files are open
			if errors.Is(err, net.ErrClosed) || !sleep.For(ctx, acceptPause) {
				return
			}
			continue
		}
		select {
		case places <- struct{}{}:
			running.Go(func() {
				defer func() { <-places }()
				defer closeWith(ctx, conn)()
				serve(ctx, conn)
			})
		default:
			_ = conn.Close()
		}
	}
}

// closeWith closes c when ctx ends or the returned function is called.
func closeWith(ctx context.Context, c io.Closer) func() {
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	return func() {
		stop()
		_ = c.Close()
	}
}

// AddrPort returns a TCP address without IPv4 mapping. A Unix socket counts as 127.0.0.1:0, and
// other addresses give the zero value.
func AddrPort(a net.Addr) netip.AddrPort {
	if _, local := a.(*net.UnixAddr); local {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), 0)
	}
	tcp, _ := a.(*net.TCPAddr)
	return netip.AddrPortFrom(tcp.AddrPort().Addr().Unmap(), tcp.AddrPort().Port())
}
