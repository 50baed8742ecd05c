package keyspaces

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/varve-db/varve/kv/redis"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/tenant"
)

const (
	// leaderWait is how long a new client waits for a node that serves.
	leaderWait   = 5 * time.Second
	handshakeMax = 10 * time.Second
	refusalMax   = time.Second
	// spareConnections are accepted above redis.max-clients, so that they can be told why not.
	spareConnections = 128
)

const protectedMode = "DENIED Varve runs in protected mode: without credentials it accepts Redis clients of its own machine only. " +
	"Add users or tokens to web.config.file, or start with --redis.protected-mode=false"

// accept serves the connections of a listener until ctx ends, and waits for them.
func (s *Service) accept(ctx context.Context, l net.Listener, serve func(context.Context, net.Conn)) {
	defer closeWith(ctx, l)()
	var running sync.WaitGroup
	defer running.Wait()
	places := make(chan struct{}, s.options.ClientsMax+spareConnections)
	for {
		conn, err := l.Accept()
		if err != nil { // most likely, too many files are open
			if errors.Is(err, net.ErrClosed) || !pause(ctx, leaderPoll) {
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

// serveClient answers a client here, or relays it to the leader.
func (s *Service) serveClient(ctx context.Context, conn net.Conn) {
	o := &s.options
	if settings := o.Gate.TLS(); settings != nil {
		secure := tls.Server(conn, settings)
		limited, cancel := context.WithTimeout(ctx, handshakeMax)
		err := secure.HandshakeContext(limited)
		cancel()
		if err != nil {
			return
		}
		conn = secure
	}
	if s.protects(conn.RemoteAddr()) {
		refuse(conn, protectedMode)
		return
	}
	for patience := time.After(leaderWait); ; {
		if t := s.term.Load(); t != nil {
			t.server.ServeConn(ctx, conn)
			return
		}
		err := s.relay(ctx, conn)
		if err == nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-patience:
			refuse(conn, "TRYAGAIN "+err.Error())
			return
		case <-time.After(leaderPoll):
		}
	}
}

func (s *Service) protects(remote net.Addr) bool {
	return s.options.ProtectedMode && !s.options.Gate.Guarded() && !addrPort(remote).Addr().IsLoopback()
}

// refuse sends an error. It reads on for a moment, because closing a socket with unread bytes
// may discard the error.
func refuse(conn net.Conn, message string) {
	timer := time.AfterFunc(refusalMax, func() { _ = conn.Close() })
	defer timer.Stop()
	if _, err := io.WriteString(conn, "-"+strings.Join(strings.Fields(message), " ")+"\r\n"); err == nil {
		closeWrite(conn)
		_, _ = io.Copy(io.Discard, conn)
	}
}

func closeWrite(conn net.Conn) {
	if half, ok := conn.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite() // a broken connection ends at its next read
	}
}

// authenticate maps the scopes of a user to rights. The keyspaces belong to the default tenant.
func (s *Service) authenticate(user, password string, remote net.Addr) (redis.Rights, bool) {
	who, err := s.options.Gate.Login(user, password, addrPort(remote).Addr())
	if err != nil || who.Tenants != nil && !slices.Contains(who.Tenants, tenant.Default) {
		return redis.Rights{}, false
	}
	return redis.Rights{Read: who.May(auth.Read), Write: who.May(auth.Write), Admin: who.May(auth.Admin)}, true
}

func addrPort(a net.Addr) netip.AddrPort {
	tcp, _ := a.(*net.TCPAddr) // nil gives the zero value
	return netip.AddrPortFrom(tcp.AddrPort().Addr().Unmap(), tcp.AddrPort().Port())
}
