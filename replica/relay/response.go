package relay

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/sse"
)

// sender makes one try. Request.send is one.
type sender func(life context.Context, to node) (*http.Response, error)

// target chooses the nodes that get a request, and returns the response that counts.
type target func(life context.Context, send sender) (*http.Response, error)

// stream has a target serve the request. Bodies stream in both directions, so the response outlasts the handler.
// After an error the client has no response yet.
func (q *Request) stream(to target) error {
	r := q.relay
	life := r.requests
	polls := q.ctx.QueryArgs().Has("wait") && q.ctx.IsGet()
	if polls {
		life = r.polls
	}
	life, cancel := context.WithCancel(life)
	if polls {
		defer r.o.Streams.Guard(q.ctx, cancel)()
	}
	// The client is watched from the end of its body on, since unread bytes hide that it has left.
	q.sent = func() func() { return r.o.Watch(q.ctx.Conn(), cancel) }
	if q.kept {
		defer q.sent()()
	}
	response, err := to(life, q.send)
	if err != nil {
		cancel()
		return err
	}
	copyHeader(response, &q.ctx.Response)
	body := &incoming{response, &q.ctx.Response.Header, cancel, q.ctx.Conn(), r.o.WriteTimeout}
	if response.Header.Get(fasthttp.HeaderContentType) == "text/event-stream" && !q.ctx.IsHead() {
		return q.serveEvents(body)
	}
	for name := range response.Trailer {
		_ = body.header.AddTrailer(name) // the other node has accepted the name
	}
	q.ctx.Response.SetBodyStream(body, int(response.ContentLength))
	return nil
}

func copyHeader(from *http.Response, to *fasthttp.Response) {
	to.SetStatusCode(from.StatusCode)
	from.Header.Del(fasthttp.HeaderConnection)
	for name, values := range from.Header {
		to.Header.Del(name) // Both nodes may have found the same warning.
		for _, value := range values {
			to.Header.Add(name, value)
		}
	}
}

func (q *Request) serveEvents(body *incoming) error {
	err := q.relay.o.Streams.Serve(q.ctx, func(streaming context.Context, out *sse.Stream) error {
		defer func() { _ = body.Close() }() // the stream ends either way
		defer context.AfterFunc(streaming, body.cancel)()
		if err := out.Copy(body.from.Body); !errors.Is(err, io.EOF) {
			return err
		}
		return nil
	})
	if err != nil {
		_ = body.Close() // nothing was read
	}
	return err
}

// incoming is the body of another node's response. It gives the client time for each piece, passes on the
// trailers, and ends the request when it is closed.
type incoming struct {
	from   *http.Response
	header *fasthttp.ResponseHeader // the client's
	cancel context.CancelFunc
	client net.Conn
	each   time.Duration
}

// Read implements io.Reader.
func (b *incoming) Read(p []byte) (int, error) {
	n, err := b.from.Body.Read(p)
	if b.each > 0 {
		_ = b.client.SetWriteDeadline(time.Now().Add(b.each)) // on a closed connection the write fails
	}
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		err = errors.New("the other node truncated its response") // no writer may take it for the end
	case errors.Is(err, io.EOF):
		for name := range b.from.Trailer {
			b.header.Set(name, b.from.Trailer.Get(name))
		}
	}
	return n, err
}

// Close implements io.Closer.
func (b *incoming) Close() error {
	defer b.cancel()
	return b.from.Body.Close()
}
