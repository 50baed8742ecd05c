//go:build !linux

package member

import (
	"net"
	"time"
)

// setUserTimeout leaves other systems their own limit of retransmissions.
func setUserTimeout(*net.TCPConn, time.Duration) error { return nil }
