package listener

import (
	"net"
	"net/netip"
	"strings"
)

// noHost stands for the host in protocols whose clients name none. Browsers do not speak those.
const noHost = "localhost"

// Protects reports whether protected mode holds for a client: the mode is on, the node asks for no
// credentials, and the client is not local. It decides for all ports.
//
// host is the name under which the client has called. A loopback address alone proves little: a reverse
// proxy on this machine has one, and so has a web page whose name resolves to 127.0.0.1.
func Protects(mode bool, gate Gate, remote net.Addr, host string) bool {
	if !mode || gate.Guarded() {
		return false
	}
	return !AddrPort(remote).Addr().IsLoopback() || !LocalHost(host)
}

// LocalHost reports whether a host, with or without a port, is localhost or a loopback address.
func LocalHost(host string) bool {
	if colon := strings.LastIndexByte(host, ':'); colon > strings.LastIndexByte(host, ']') {
		host = host[:colon]
	}
	if host == "127.0.0.1" || strings.EqualFold(host, "localhost") {
		return true
	}
	// An error would keep its input. The copy lets the usual hosts stay on their callers' stacks.
	address, err := netip.ParseAddr(strings.Clone(strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")))
	return err == nil && address.IsLoopback()
}
