package member

import (
	"crypto/tls"
	"errors"
	"net"
	"time"
)

const (
	// keepAlivePause is short, so that one lost probe ends no connection.
	keepAlivePause = 5 * time.Second
	// unacknowledgedMax spares the calls of a backup, which outlast a silence of 30 s.
	unacknowledgedMax = 30*time.Second + keepAlivePause
)

// endOnDeadPath has the kernel end a connection whose packets are not acknowledged. A call waits while its
// node is heard. After a change of either IP address the heartbeats go on, but the old connection is dead, and
// Linux would retransmit for 15 minutes.
func endOnDeadPath(conn net.Conn) error {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return nil
	}
	probes := net.KeepAliveConfig{Enable: true, Idle: keepAlivePause, Interval: keepAlivePause}
	return errors.Join(tcp.SetKeepAliveConfig(probes), setUserTimeout(tcp, unacknowledgedMax))
}
