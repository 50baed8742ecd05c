package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/internal/sse"
	"github.com/varve-db/varve/query/watch"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/member"
)

// relay passes requests to another shard. This node identifies the client, and that shard does all else.
// Bodies stream in both directions.
type shardRelay struct {
	common  *clustered
	limits  config.HTTP
	clients *watch.Watch
	streams *sse.Streams

	// Long polls end with polls when the node drains, and all other requests with requests.
	polls, requests       context.Context
	endPolls, endRequests context.CancelFunc
}

// relayPart gives a member its relay.
func (b *base) relayPart() part {
	if b.common == nil {
		return part{name: "relay"}
	}
	r := &shardRelay{
		common: b.common, limits: b.config.HTTP, clients: watch.New(watch.Options{Every: readersLook}),
		streams: sse.New(sse.Options{Permit: b.node.access.permitStream}),
	}
	r.requests, r.endRequests = context.WithCancel(context.Background())
	r.polls, r.endPolls = context.WithCancel(r.requests)
	b.common.relay = r
	end := func() {
		r.endRequests()
		r.streams.Close()
	}
	return part{name: "relay", drain: r.endPolls, cancel: end, close: infallible(end)}
}

// ofThisNode has routes say that they leave out the samples of other shards.
func (c *clustered) ofThisNode(routes []door.Route) []door.Route {
	for i, r := range routes {
		routes[i].Handle = func(ctx *fasthttp.RequestCtx) {
			if r.Handle(ctx); c.routesWrites() {
				text := fmt.Sprintf("this covers only the node %s, which has the samples of shard %d", c.Name(), c.Shards().Shard())
				ctx.Response.Header.Set("Varve-Warning", text)
			}
		}
	}
	return routes
}

// serve has the first shard serve a request.
func (r *shardRelay) serve(ctx *fasthttp.RequestCtx) {
	if ctx.UserValue(passedKey{}) != nil && !forwarded(ctx) {
		ctx.SetConnectionClose()
		comeAgain(ctx, "the node that was taken for one of shard 1 is of another shard")
		return
	}
	r.to(ctx, placement.First, r.common.Relay)
}

// relayFunc is Member.Relay or Member.RelayRead.
type relayFunc func(context.Context, *member.Relayed) (*http.Response, error)

func (r *shardRelay) to(ctx *fasthttp.RequestCtx, shard placement.Number, by relayFunc) {
	life := r.requests
	polls := ctx.QueryArgs().Has("wait") && ctx.IsGet()
	if polls {
		life = r.polls
	}
	life, cancel := context.WithCancel(life)
	if polls {
		defer r.streams.Guard(ctx, cancel)()
	}
	response, err := r.send(life, cancel, &member.Relayed{Shard: shard, From: ctx, Caller: forwardedCaller(ctx)}, by)
	if err != nil {
		cancel()
		comeAgain(ctx, err.Error())
		return
	}
	ctx.SetStatusCode(response.StatusCode)
	for name, values := range response.Header {
		for _, value := range values {
			ctx.Response.Header.Add(name, value)
		}
	}
	body := &relayedResponse{response.Body, cancel, ctx.Conn(), r.limits.WriteTimeout, response.Trailer, &ctx.Response.Header}
	if response.Header.Get(fasthttp.HeaderContentType) == "text/event-stream" && !ctx.IsHead() {
		r.serveEvents(ctx, body)
		return
	}
	for name := range response.Trailer {
		_ = ctx.Response.Header.AddTrailer(name) // the other node has accepted the name
	}
	ctx.Response.SetBodyStream(body, int(response.ContentLength))
}

// send returns once nothing reads the client's request any more.
func (r *shardRelay) send(life context.Context, cancel func(), request *member.Relayed, by relayFunc) (*http.Response, error) {
	ctx := request.From
	size := ctx.Request.Header.ContentLength()
	if ctx.Request.IsBodyStream() && (size > 0 || size == -1) {
		body := &relayedRequest{from: ctx.RequestBodyStream(), left: size}
		body.watch = func() func() { return r.clients.Conn(ctx.Conn(), cancel) }
		if ctx.IsPut() && bytes.HasPrefix(ctx.URI().PathOriginal(), []byte("/kv/v1/")) {
			body.from = member.WithProgress(body.from, func() error { return ctx.SetReadDeadline(time.Now().Add(r.limits.ReadTimeout)) })
		}
		defer func() {
			if !body.end() {
				ctx.SetConnectionClose()
			}
		}()
		request.Body = body
		request.Size = size
		return by(life, request)
	}
	defer r.clients.Conn(ctx.Conn(), cancel)()
	if ctx.Request.IsBodyStream() || len(ctx.Request.Body()) == 0 {
		return by(life, request)
	}
	body := &relayedRequest{from: bytes.NewReader(ctx.Request.Body())}
	defer body.end()
	request.Body = body
	request.Size = len(ctx.Request.Body())
	return by(life, request)
}

func (r *shardRelay) serveEvents(ctx *fasthttp.RequestCtx, body *relayedResponse) {
	err := r.streams.Serve(ctx, func(streaming context.Context, out *sse.Stream) error {
		defer func() { _ = body.Close() }() // the stream ends either way
		defer context.AfterFunc(streaming, body.cancel)()
		if err := out.Copy(body.ReadCloser); !errors.Is(err, io.EOF) {
			return err
		}
		return nil
	})
	if err != nil {
		_ = body.Close() // nothing was read
		comeAgain(ctx, err.Error())
	}
}

// relayedRequest is the body of a request. The transport may read it after an early response, when
// the handler has returned.
type relayedRequest struct {
	mu    sync.Mutex
	from  io.Reader // nil after end
	left  int       // bytes; negative if the size is not known
	whole bool

	// The client is watched from the end of the body on, since unread bytes hide that it has left. Both may be nil.
	watch   func() (stop func())
	unwatch func()
}

// Read implements io.Reader.
func (b *relayedRequest) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.whole:
		return 0, io.EOF
	case b.from == nil:
		return 0, io.ErrClosedPipe
	}
	n, err := b.from.Read(p)
	b.left -= n
	b.whole = errors.Is(err, io.EOF) || n > 0 && b.left == 0
	if b.whole && b.watch != nil {
		b.unwatch = b.watch()
	}
	return n, err
}

// end reports whether all was read.
func (b *relayedRequest) end() (whole bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.from = nil
	if b.unwatch != nil {
		b.unwatch()
	}
	return b.whole
}

// relayedResponse gives the client time for each piece of a body, and ends the request when it is closed.
type relayedResponse struct {
	io.ReadCloser
	cancel context.CancelFunc
	client net.Conn
	each   time.Duration

	// Trailer has its values at the end of the body. They are copied to header, which is the client's.
	trailer http.Header
	header  *fasthttp.ResponseHeader
}

// Read implements io.Reader.
func (b *relayedResponse) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if b.each > 0 {
		_ = b.client.SetWriteDeadline(time.Now().Add(b.each)) // on a closed connection the write fails
	}
	if errors.Is(err, io.EOF) {
		for name := range b.trailer {
			b.header.Set(name, b.trailer.Get(name))
		}
	}
	return n, err
}

// Close implements io.Closer.
func (b *relayedResponse) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}
