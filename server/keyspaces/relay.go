package keyspaces

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/varve-db/varve/server/member"
)

// A relay begins with
//
//	u8 flags | u8 length | the client's address as text
//
// The leader answers with one byte. After relayTaken, the client's bytes follow unchanged.
const (
	flagNeedsLogin = 1 // the relaying node has users

	relayTaken, relayNotServing, relayNoUsers = 0, 1, 2

	relayOpenMax     = 2 * time.Second
	relayPoll        = 250 * time.Millisecond
	relayBufferBytes = 8 << 10
)

// relay connects a client to the leader until one of them closes or the leader changes. After
// an error nothing was read from the client.
func (s *Service) relay(ctx context.Context, client net.Conn) error {
	address, err := s.leader()
	if err != nil {
		return err
	}
	leader, err := s.openRelay(ctx, address, client.RemoteAddr())
	if err != nil {
		return fmt.Errorf("the node at %s leads the keyspaces and does not take this client: %w", address, err)
	}
	s.relayed.Add(1)
	defer s.relayed.Add(-1)
	ctx, end := context.WithCancel(ctx)
	defer end()
	var copying sync.WaitGroup
	copying.Go(func() {
		if forward(leader, client) != nil {
			end()
		}
		closeWrite(leader) // replies may still come
	})
	copying.Go(func() {
		_ = forward(client, leader) // the relay ends either way
		end()
	})
	for pause(ctx, relayPoll) {
		if s.options.Member.KeyspacesLeader() != address {
			break
		}
	}
	_, _ = client.Close(), leader.Close()
	copying.Wait()
	return nil
}

// leader returns the address of the other node that serves, or why there is none.
func (s *Service) leader() (string, error) {
	m := s.options.Member
	if m != nil {
		if address := m.KeyspacesLeader(); address != "" {
			return address, nil
		}
	}
	switch failure := s.failure.Load(); {
	case failure != nil:
		return "", *failure
	case m == nil:
		return "", errors.New("the log of the keyspaces is being read")
	case !m.Complete():
		return "", member.ErrIncomplete
	}
	return "", member.ErrNoLeader
}

func (s *Service) openRelay(ctx context.Context, address string, client net.Addr) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, relayOpenMax)
	defer cancel()
	leader, err := s.options.Member.DialRelay(ctx, address)
	if err != nil {
		return nil, fmt.Errorf("%w (redis.listen has to be set on all nodes)", err)
	}
	defer context.AfterFunc(ctx, func() { _ = leader.Close() })()
	from := addrPort(client).String()
	greeting := append([]byte{0, byte(len(from))}, from...)
	if s.options.Gate.NeedsLogin() {
		greeting[0] |= flagNeedsLogin
	}
	var answer [1]byte
	if _, err = leader.Write(greeting); err == nil {
		_, err = io.ReadFull(leader, answer[:])
	}
	switch {
	case err != nil:
	case answer[0] == relayTaken:
		return leader, nil
	case answer[0] == relayNoUsers:
		err = errors.New("it has no users, and this node has: give all nodes the same web.config.file")
	default:
		err = errors.New("it is not ready")
	}
	_ = leader.Close()
	return nil, err
}

// forward copies until from ends. The wrappers keep io.CopyBuffer to the small buffer.
func forward(to, from net.Conn) error {
	_, err := io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, make([]byte, relayBufferBytes))
	return err
}

// serveRelayed answers the client of another node.
func (s *Service) serveRelayed(ctx context.Context, conn net.Conn) {
	timer := time.AfterFunc(relayOpenMax, func() { _ = conn.Close() })
	flags, client, err := readGreeting(conn)
	if !timer.Stop() || err != nil {
		return
	}
	t, answer := s.term.Load(), byte(relayTaken)
	if t == nil {
		answer = relayNotServing
	} else if flags&flagNeedsLogin != 0 && !s.options.Gate.NeedsLogin() {
		answer = relayNoUsers
	}
	if _, err := conn.Write([]byte{answer}); err == nil && answer == relayTaken {
		t.server.ServeConn(ctx, relayedConn{conn, net.TCPAddrFromAddrPort(client)})
	}
}

func readGreeting(r io.Reader) (flags byte, client netip.AddrPort, err error) {
	var head [2]byte
	if _, err = io.ReadFull(r, head[:]); err != nil {
		return 0, client, err
	}
	text := make([]byte, head[1])
	if _, err = io.ReadFull(r, text); err == nil {
		err = client.UnmarshalText(text)
	}
	return head[0], client, err
}

// relayedConn shows the client's address in place of the relaying node's.
type relayedConn struct {
	net.Conn
	client net.Addr
}

// RemoteAddr implements net.Conn.
func (c relayedConn) RemoteAddr() net.Addr { return c.client }
