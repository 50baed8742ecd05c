package member

import (
	"crypto/tls"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varve-db/varve/cluster/wire"
)

func TestTheTimeoutReachesTheSocketBelowTLS(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	port, err := wire.TCP{}.Listen(t.Context(), "127.0.0.1:0")
	check(err)
	defer func() { check(port.Close()) }()
	conn, err := wire.TCP{}.Dial(t.Context(), port.Addr().String())
	check(err)
	defer func() { check(conn.Close()) }()
	check(endOnDeadPath(tls.Client(conn, nil)))
	raw, err := conn.(syscall.Conn).SyscallConn()
	check(err)
	check(raw.Control(func(fd uintptr) {
		got, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
		if err != nil || int64(got) != unacknowledgedMax.Milliseconds() {
			t.Errorf("the timeout is %d ms: %v", got, err)
		}
	}))
}
