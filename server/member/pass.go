package member

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/relay"
	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/query/watch"
	"github.com/varve-db/varve/series"
)

const (
	// answerMax is how long the leader may take from the end of a request on.
	answerMax = 10 * time.Minute
	// idleMax lies below what the other side allows an idle connection.
	idleMax = 15 * time.Second
	// passedMax bounds the requests that are with one node at a time.
	passedMax = 4096
	// clientsLook is how often a node looks whether the clients of those requests have left.
	clientsLook = 250 * time.Millisecond
)

const (
	// keptMax bounds a body that is kept for another try, and heldMax all of them.
	keptMax = 4 << 20
	heldMax = 128 << 20
)

// passage is a request on its way to whoever leads.
type passage struct {
	group  *group
	ctx    *fasthttp.RequestCtx
	caller relay.Caller
	// repeatable says that it may be carried out twice: it only reads, or it brings samples,
	// which are a set.
	repeatable bool

	read bool   // the body, if it is small: then it can be sent again
	body []byte // nil: it is with the request still
	held int64
}

// keep reads the body of the request, if it is small.
func (r *passage) keep() (err error) {
	size := int64(r.ctx.Request.Header.ContentLength())
	if !r.read && size < 0 && isUpload(r.ctx) {
		return r.keepShort()
	}
	if r.read || size < 0 || size > keptMax || !r.ctx.Request.IsBodyStream() {
		return nil
	}
	r.read, r.held = true, size
	if r.group.m.leading.held.Add(size) > heldMax {
		return nil
	}
	r.body = make([]byte, size)
	_, err = io.ReadFull(r.ctx.RequestBodyStream(), r.body)
	return err
}

func (r *passage) release() { r.group.m.leading.held.Add(-r.held) }

// small reports whether a node that passes the request on keeps its body.
func (r *passage) small() bool {
	size := r.ctx.Request.Header.ContentLength()
	return size != -1 && size <= keptMax
}

// again reports whether the whole request is still there.
func (r *passage) again() bool { return r.body != nil || !r.ctx.Request.IsBodyStream() }

func (r *passage) here(handle func()) {
	if r.body != nil {
		r.ctx.Request.SetBodyStream(bytes.NewReader(r.body), len(r.body))
	}
	handle()
}

// there has the leader of v serve the request.
func (r *passage) there(v lead.View) (again bool, err error) {
	if err := r.keep(); err != nil {
		return false, fmt.Errorf("read the request: %w", err)
	}
	err = r.group.to(v).pass(r.ctx, r.caller, r.body)
	switch {
	case err == nil && (len(r.ctx.Response.Header.Peek(door.HeaderUndone)) == 0 || !r.again()):
		return false, nil
	case err == nil:
		err = refusalIn(r.ctx.Response.Body())
		r.ctx.Response.Reset()
		return true, err
	case errors.Is(err, ErrUnreached):
		return true, err
	}
	r.ctx.Response.Reset()
	return r.repeatable && r.again(), fmt.Errorf("%w: %w", ErrUnanswered, err)
}

// refusalIn returns why a leader has left a request undone.
func refusalIn(body []byte) error {
	var answer struct{ Error string }
	if json.Unmarshal(body, &answer) != nil || answer.Error == "" {
		return ErrNoLeader
	}
	return fmt.Errorf("the leader refused the request: %s", answer.Error)
}

// way has the connections to the leader of one view. They are closed when that leader is lost.
type way struct {
	changed <-chan struct{} // of the view
	client  fasthttp.HostClient
	streams http.Transport // for Fetch and Relay
	clients *watch.Watch
}

// to returns the way to the leader of v.
func (g *group) to(v lead.View) *way {
	old := g.way.Load()
	if old != nil && old.changed == v.Changed {
		return old
	}
	w := &way{
		changed: v.Changed, clients: g.m.leading.clients,
		client: fasthttp.HostClient{
			Addr: v.Address, MaxConns: passedMax, MaxIdleConnDuration: idleMax, ReadTimeout: answerMax, WriteTimeout: answerMax,
			MaxIdemponentCallAttempts: 1, // senders decide what may be sent twice
			NoDefaultUserAgentHeader:  true, DisableHeaderNamesNormalizing: true, DisablePathNormalizing: true,
			Dial: func(string) (net.Conn, error) { return lead.Dial(context.Background(), g, v, wire.ProtocolHTTP) },
		},
		streams: http.Transport{
			MaxIdleConnsPerHost: passedMax, IdleConnTimeout: idleMax, DisableCompression: true,
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				conn, err := lead.Dial(ctx, g, v, wire.ProtocolHTTP)
				if err != nil {
					return nil, err
				}
				return newPatientConn(conn), nil
			},
		},
	}
	if g.View().Changed == v.Changed {
		g.way.CompareAndSwap(old, w) // A way that is not kept serves one request.
	}
	return w
}

// pass has the leader answer a request, for a user with scopes and a tenant. It returns
// ErrUnreached if the leader has got nothing of it.
func (w *way) pass(ctx *fasthttp.RequestCtx, c relay.Caller, body []byte) error {
	request := fasthttp.AcquireRequest()
	defer fasthttp.ReleaseRequest(request)
	h := &request.Header
	h.SetNoDefaultContentType(true)
	h.SetMethodBytes(ctx.Method())
	c.Describe(ctx, relay.HeaderSender, h.Add)
	uri := request.URI()
	uri.DisablePathNormalizing = true // A path that is normalized could be that of another route.
	uri.SetHost(w.client.Addr)
	uri.SetPathBytes(ctx.URI().PathOriginal())
	uri.SetQueryStringBytes(ctx.URI().QueryString())
	switch stream := ctx.RequestBodyStream(); {
	case body != nil:
		request.SetBodyRaw(body)
	case isUpload(ctx):
		return w.upload(ctx, request)
	case stream != nil:
		request.SetBodyStream(stream, max(ctx.Request.Header.ContentLength(), -1))
	default:
		request.SetBodyRaw(ctx.Request.Body())
	}
	return w.exchange(ctx, request)
}

// exchange sends request and reads the response into ctx. If the client ends its side of its connection meanwhile,
// so does this node towards the leader. The leader's handler then does what it does for a client of its own.
func (w *way) exchange(ctx *fasthttp.RequestCtx, request *fasthttp.Request) (err error) {
	pooled, err := w.client.AcquireConn(0, false)
	if err != nil {
		return err
	}
	conn := pooled.Conn()
	ended := false
	defer func() {
		if err != nil || ended || ctx.Response.ConnectionClose() {
			w.client.CloseConn(pooled)
		} else {
			w.client.ReleaseConn(pooled)
		}
	}()
	if err := conn.SetWriteDeadline(time.Now().Add(answerMax)); err != nil {
		return err
	}
	out := w.client.AcquireWriter(conn)
	if err = request.Write(out); err == nil {
		err = out.Flush()
	}
	w.client.ReleaseWriter(out)
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "write" && w.readResponse(ctx, conn, refusalWait) == nil {
		ctx.SetConnectionClose() // The leader has refused the request without reading its body.
		return nil
	}
	if err != nil {
		return err
	}
	defer w.clients.Conn(ctx.Conn(), func() {
		ended = true
		if half, ok := conn.(interface{ CloseWrite() error }); ok {
			_ = half.CloseWrite() // If the connection is broken, the read says so.
		}
	})()
	return w.readResponse(ctx, conn, answerMax)
}

func (w *way) readResponse(ctx *fasthttp.RequestCtx, conn net.Conn, wait time.Duration) error {
	if err := conn.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return err
	}
	in := w.client.AcquireReader(conn)
	defer w.client.ReleaseReader(in)
	ctx.Response.SkipBody = ctx.IsHead()
	ctx.Response.Header.DisableNormalizing()
	return ctx.Response.Read(in)
}

// Requests are those that other nodes pass on.
func (m *Member) Requests() net.Listener { return m.port.Accept(wire.ProtocolHTTP) }

// EndEpoch has the leader end the open epoch of samples, so that all nodes can write it out.
func (m *Member) EndEpoch(ctx context.Context) error {
	if m.Leads(join.GroupSamples) {
		return nil // a flush does it
	}
	request, response := fasthttp.AcquireRequest(), fasthttp.AcquireResponse()
	defer fasthttp.ReleaseRequest(request)
	defer fasthttp.ReleaseResponse(response)
	request.Header.SetMethod(fasthttp.MethodPost)
	if err := m.ask(ctx, "/api/v1/admin/tsdb/flush", request, response); err != nil {
		return err
	}
	return m.Barrier(ctx, join.GroupSamples)
}

// ask sends a request of this node's own to the leader of the samples.
func (m *Member) ask(ctx context.Context, path string, request *fasthttp.Request, response *fasthttp.Response) error {
	g := m.group(join.GroupSamples)
	v := g.View()
	if v.Address == "" {
		return ErrNoLeader
	}
	request.SetRequestURI("http://" + v.Address + path)
	relay.Itself().Introduce(request.Header.Add)
	until, ok := ctx.Deadline()
	if !ok {
		until = m.options.Now().Add(askMax)
	}
	if err := g.to(v).client.DoDeadline(request, response, until); err != nil {
		return fmt.Errorf("request to the leader: %w", err)
	}
	if status := response.StatusCode(); status/100 != 2 {
		return fmt.Errorf("the leader returned %d: %.200s", status, response.Body())
	}
	return nil
}

// askMax is how long the leader may take for what another node wants of it.
const askMax = time.Minute

// Send has the leader store a batch for the default tenant.
func (m *Member) Send(ctx context.Context, b *series.Batch) (outcome series.Outcome, err error) {
	request, response := fasthttp.AcquireRequest(), fasthttp.AcquireResponse()
	defer fasthttp.ReleaseRequest(request)
	defer fasthttp.ReleaseResponse(response)
	request.Header.SetMethod(fasthttp.MethodPost)
	request.Header.SetContentType("application/x-protobuf")
	request.Header.Set(fasthttp.HeaderContentEncoding, "snappy")
	request.Header.Set("X-Prometheus-Remote-Write-Version", "0.1.0")
	request.SetBodyRaw(s2.EncodeSnappy(nil, remotewrite.AppendV1(nil, b)))
	if err := m.ask(ctx, "/api/v1/write", request, response); err != nil {
		return outcome, err
	}
	outcome.Samples = len(b.Timestamps)
	return outcome, nil
}
