package relay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/lead"
)

var errMoved = errors.New("the leader has just changed")

// AtLeader has the leader of one of this shard's logs serve a request: this node by here, or another.
// Repeatable says that a write may be carried out twice, as samples may, which are a set.
func (r *Relay) AtLeader(ctx *fasthttp.RequestCtx, g lead.Group, repeatable bool, here fasthttp.RequestHandler) {
	if g.View().Here && !r.o.Caller(ctx).Forwarded() {
		here(ctx)
		return
	}
	q := r.begin(ctx)
	defer q.Close()
	repeatable = repeatable || ctx.IsGet() || ctx.IsHead()
	leads, err := q.findLeader(context.Background(), g, func(p *pool) (bool, error) { return q.pass(p, repeatable) })
	switch {
	case err != nil:
		ctx.SetConnectionClose() // The body may not have been read.
		r.o.Unavailable(ctx, err.Error())
	case leads:
		here(ctx)
		if q.caller.Forwarded() && repeatable && ctx.Response.StatusCode() == fasthttp.StatusServiceUnavailable && !g.View().Here {
			ctx.Response.Header.Set(api.HeaderUndone, "1")
		}
	}
}

// findLeader waits for a leader, and calls there unless that is this node.
func (q *Request) findLeader(life context.Context, g lead.Group, there func(*pool) (again bool, err error)) (here bool, err error) {
	large := q.size() == -1 || q.size() > keptBytesMax
	waited := false
	err = lead.Do(life, g, leaderWait, func(v lead.View) (again bool, err error) {
		switch here = v.Here; {
		case here:
			return false, nil
		case v.Err != nil:
			waited = true
			return !errors.Is(v.Err, lead.ErrIncomplete), v.Err
		case q.caller.Forwarded() && !(waited && large):
			// The first node sends it again. It has not kept a large body, so that goes on from here.
			q.ctx.Response.Header.Set(api.HeaderUndone, "1")
			return false, errMoved
		}
		return there(q.relay.pool(g, v))
	})
	return here, err
}

// pass has another node of this shard serve the request, and reads its whole response.
func (q *Request) pass(p *pool, repeatable bool) (again bool, err error) {
	if err := q.keep(keptBytesMax); err != nil {
		return false, err
	}
	if q.kept {
		err = q.passKept(p)
	} else {
		err = q.passStream(p)
	}
	response := &q.ctx.Response
	switch {
	case err == nil && (len(response.Header.Peek(api.HeaderUndone)) == 0 || !q.kept):
		return false, nil
	case err == nil:
		err = refusalIn(response.Body())
		response.Reset()
		return true, err
	case errors.Is(err, lead.ErrUnreached), errors.Is(err, errUnread):
		return !errors.Is(err, errUnread), err
	}
	response.Reset()
	return repeatable && q.kept, fmt.Errorf("%w: %w", ErrUnanswered, err)
}

// refusalIn returns why a leader has left a request undone.
func refusalIn(body []byte) error {
	var answer struct{ Error string }
	if json.Unmarshal(body, &answer) != nil || answer.Error == "" {
		return lead.ErrNoLeader
	}
	return fmt.Errorf("the leader refused the request: %s", answer.Error)
}

func (q *Request) passKept(p *pool) error {
	request := fasthttp.AcquireRequest()
	defer fasthttp.ReleaseRequest(request)
	h := &request.Header
	h.SetNoDefaultContentType(true)
	h.SetMethodBytes(q.ctx.Method())
	q.caller.describe(q.ctx, false, h.Add)
	uri := request.URI()
	uri.DisablePathNormalizing = true // A path that is normalized could be that of another route.
	uri.SetHost(p.client.Addr)
	uri.SetPathBytes(q.ctx.URI().PathOriginal())
	uri.SetQueryStringBytes(q.ctx.URI().QueryString())
	request.SetBodyRaw(q.body)
	return p.exchange(q.ctx, request)
}

func (q *Request) passStream(p *pool) error {
	life, cancel := context.WithCancel(q.relay.requests)
	defer cancel()
	wait := answerWait(&q.ctx.Request)
	q.sent = func() func() {
		late := time.AfterFunc(wait, cancel)
		return func() { late.Stop() }
	}
	q.ctx.Response.Reset()
	response, err := q.send(life, p.node(false))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	copyHeader(response, &q.ctx.Response)
	_, err = io.Copy(q.ctx, response.Body)
	return err
}

// Poll has the leader of this shard's keys answer a read that may wait. It returns once the headers are there, and the
// leader notices the end of life. The response is nil if this node leads. Its body breaks off when the leader is lost.
func (r *Relay) Poll(life context.Context, ctx *fasthttp.RequestCtx) (response *http.Response, err error) {
	q := &Request{relay: r, ctx: ctx, caller: r.o.Caller(ctx), kept: true} // It goes without a body.
	_, err = q.findLeader(life, r.o.Leaders.own, func(p *pool) (again bool, err error) {
		got, err := q.send(life, p.node(false))
		switch {
		case errors.Is(err, lead.ErrUnreached):
			return true, err
		case err != nil: // Also a read may have leased messages.
			return false, fmt.Errorf("%w: %w", ErrUnanswered, err)
		case got.Header.Get(api.HeaderUndone) != "":
			_ = got.Body.Close() // another node is asked
			return true, lead.ErrNoLeader
		}
		response = got
		return false, nil
	})
	return response, err
}
