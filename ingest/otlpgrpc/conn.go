package otlpgrpc

import (
	"crypto/tls"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/valyala/fasthttp"
)

// callConn is one call as a connection, for which fasthttp makes a RequestCtx. It has the client's
// address, yields the head of an empty request, and discards the response. RequestCtx.Init would be
// shorter, but its contexts wait on a channel of the whole process, which stops the virtual time of tests.
type callConn struct {
	net.Conn // Other calls share it, so only its addresses are used.
	head     *strings.Reader
	serve    fasthttp.RequestHandler
}

func (s *Server) connOf(r *http.Request, serve fasthttp.RequestHandler) net.Conn {
	conn := &callConn{r.Context().Value(connKey{}).(net.Conn), strings.NewReader(s.head), serve}
	if r.TLS != nil {
		return secureConn{conn, r.TLS}
	}
	return conn
}

// newDoor returns the server of callConns.
func newDoor() *fasthttp.Server {
	type call interface{ handle(*fasthttp.RequestCtx) }
	return &fasthttp.Server{Handler: func(ctx *fasthttp.RequestCtx) { ctx.Conn().(call).handle(ctx) }, DisableKeepalive: true}
}

func (c *callConn) handle(ctx *fasthttp.RequestCtx) { c.serve(ctx) }

// Read implements net.Conn.
func (c *callConn) Read(p []byte) (int, error) { return c.head.Read(p) }

// Write implements net.Conn.
func (*callConn) Write(p []byte) (int, error) { return len(p), nil }

// Close implements net.Conn.
func (*callConn) Close() error { return nil }

// SetDeadline implements net.Conn.
func (*callConn) SetDeadline(time.Time) error { return nil }

// SetReadDeadline implements net.Conn.
func (*callConn) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline implements net.Conn.
func (*callConn) SetWriteDeadline(time.Time) error { return nil }

// secureConn shows the client's certificates.
type secureConn struct {
	*callConn
	state *tls.ConnectionState
}

// ConnectionState is that of tls.Conn.
func (c secureConn) ConnectionState() tls.ConnectionState { return *c.state }
