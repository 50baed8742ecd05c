package wire

import (
	"context"
	"errors"
	"net"
)

// connect dials an address. Debian resolves a machine's own name to 127.0.1.1, where a port that is bound to
// another address does not listen. Such a name with this port's number leads here all the same.
func (p *Port) connect(ctx context.Context, address string) (net.Conn, error) {
	conn, err := p.network.Dial(ctx, address)
	if failed, ok := errors.AsType[*net.OpError](err); ok && p.isOwnName(address, failed.Addr) {
		return p.network.Dial(ctx, p.Addr().String())
	}
	return conn, err
}

func (p *Port) isOwnName(address string, resolved net.Addr) bool {
	tried, _ := resolved.(*net.TCPAddr)
	bound, _ := p.Addr().(*net.TCPAddr)
	if tried == nil || bound == nil {
		return false
	}
	isName := address != tried.String()
	return isName && tried.IP.IsLoopback() && tried.Port == bound.Port && bound.IP.IsGlobalUnicast()
}
