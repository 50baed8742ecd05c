package keyspaces

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"time"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/keys/api/redis"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/listener"
)

const (
	// relayProtocol names the connections of clients that another node relays.
	relayProtocol = "varve-resp"
	// leaderWait is how long a new client waits for a node that serves.
	leaderWait = 5 * time.Second
	refusalMax = time.Second
	// spareConnections are accepted above redis.max-clients, so that they can be told why not.
	spareConnections = 128
)

// serveClient answers a client here, or relays it to the leader.
func (s *Service) serveClient(ctx context.Context, conn net.Conn) {
	conn, ok := admit(ctx, s.port, conn)
	if !ok {
		return
	}
	err := lead.Do(ctx, s.group, leaderWait, func(v lead.View) (again bool, err error) {
		if t := s.open(v); t != nil {
			s.awaitDeclarations(ctx)
			t.Server.ServeConn(ctx, conn)
			return false, nil
		}
		if v.Address == "" {
			return true, s.obstacle(s.group)
		}
		err = s.relay.Forward(ctx, conn, v)
		return err != nil, err
	})
	if err != nil && ctx.Err() == nil {
		refuse(conn, "TRYAGAIN "+err.Error())
	}
}

// admit does the handshake of TLS, and refuses a client in protected mode.
func admit(ctx context.Context, p *listener.Port, conn net.Conn) (_ net.Conn, ok bool) {
	conn, err := p.Secure(ctx, conn)
	if err == nil && p.Protects(conn.RemoteAddr()) {
		refuse(conn, "DENIED "+p.ProtectedMessage())
		return nil, false
	}
	return conn, err == nil
}

// open returns the term if it takes new clients, or nil.
func (s *Service) open(v lead.View) *Term {
	if t := s.term.Load(); v.Here && t != nil && t.goesOn() {
		return t
	}
	return nil
}

// serveRelayed answers the client of another node.
func (s *Service) serveRelayed(ctx context.Context, conn net.Conn) {
	t := s.open(s.group.View())
	if client, ok := listener.TakeRelayed(conn, s.options.Gate, t != nil); ok {
		s.awaitDeclarations(ctx)
		t.Server.ServeConn(ctx, client)
	}
}

// refuse sends an error. It reads on for a moment, because closing a socket with unread bytes
// may discard the error.
func refuse(conn net.Conn, message string) {
	timer := time.AfterFunc(refusalMax, func() { _ = conn.Close() })
	defer timer.Stop()
	if _, err := io.WriteString(conn, "-"+strings.Join(strings.Fields(message), " ")+"\r\n"); err == nil {
		_ = lead.CloseWrite(conn) // a broken connection ends at its next read
		_, _ = io.Copy(io.Discard, conn)
	}
}

// authenticate maps the scopes of a user to rights.
func (s *Service) authenticate(user, password string, remote net.Addr) (api.Rights, error) {
	who, err := auth.ForKeys(s.options.Gate.Login(user, password, listener.AddrPort(remote).Addr()))
	switch {
	case errors.Is(err, auth.ErrNoKeys):
		return 0, err
	case err != nil:
		return 0, redis.ErrWrongPassword
	case s.options.Declared.ReadOnly:
		return auth.Rights(who) & api.Read, nil
	}
	return auth.Rights(who), nil
}
