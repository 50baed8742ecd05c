package watch

import "net"

// Gone reports whether the peer of conn has closed it. It is false for a connection that is no socket.
func Gone(conn net.Conn) bool {
	raw, encrypted := socket(conn)
	return raw != nil && peerGone(raw, encrypted)
}
