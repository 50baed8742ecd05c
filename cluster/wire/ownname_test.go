package wire_test

import (
	"context"
	"crypto/x509"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/cluster/wire/wiretest"
)

// debianHost resolves its own name to a loopback address, and fails as the real network does.
type debianHost struct{ wire.Network }

func (h debianHost) Dial(ctx context.Context, address string) (net.Conn, error) {
	address = strings.NewReplacer("n1", "127.0.1.1", "n2", "192.0.2.2").Replace(address)
	conn, err := h.Network.Dial(ctx, address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Addr: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address)), Err: syscall.ECONNREFUSED}
	}
	return conn, nil
}

func TestABoundPortIsReachedByItsMachinesName(t *testing.T) {
	port, err := wire.Listen(t.Context(), wire.Options{
		Address: "192.0.2.1:7481", Network: debianHost{wiretest.New(1).Host("n1", "192.0.2.1")},
		Credentials: wiretest.NewAuthority(t).Issue(t.TempDir(), &x509.Certificate{}),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = port.Close() }()
	port.Accept(wire.ProtocolGossip)
	for address, here := range map[string]bool{"n1:7481": true, "n1:7482": false, "n2:7481": false, "127.0.1.1:7481": false} {
		conn, err := port.Dial(t.Context(), address, wire.ProtocolGossip)
		if (err == nil) != here {
			t.Errorf("%s: %v", address, err)
		}
		if err == nil {
			_ = conn.Close()
		}
	}
}
