package server

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/server/member"
)

const (
	// movedWait is how long a request follows keys that move.
	movedWait = 6 * time.Second
	// movedPause lies between two tries under one map.
	movedPause = 20 * time.Millisecond
	// A body of known size is kept for another try up to keptBytesMax, and any other up to keptStreamBytesMax.
	keptBytesMax, keptStreamBytesMax = 1 << 20, 64 << 10
)

// overShards has the shard that a route names serve a request. Here serves it in this node's shard.
// A request of another node is always served here, and the shard's own rows refuse it if need be.
func (b *base) overShards(r door.Route, here fasthttp.RequestHandler) fasthttp.RequestHandler {
	c := b.common
	bodies := b.memory.Use("bodies")
	admitted := func(ctx *fasthttp.RequestCtx) {
		if r.Admit == nil || r.Admit(ctx) {
			here(ctx)
		}
	}
	return func(ctx *fasthttp.RequestCtx) {
		if ctx.UserValue(passedKey{}) != nil {
			admitted(ctx)
			return
		}
		ctx.Request.Header.Del(door.HeaderSlots)
		if !c.grown() {
			admitted(ctx)
			return
		}
		request := &routed{common: c, ctx: ctx, held: bodies.Open(nil)}
		defer request.held.Close()
		request.serve(&r, admitted)
	}
}

// grown reports whether the cluster has had a second shard.
func (c *clustered) grown() bool {
	return c != nil && (c.Relays() || len(c.Shards().Newest().Shards) > 1)
}

// routed is a client's request on its way to its keys. It implements door.Shards.
type routed struct {
	common *clustered
	ctx    *fasthttp.RequestCtx
	by     *placement.Map
	held   *memory.Account
	body   []byte // nil: it is with the request still
	err    error  // of reading it

	reading sync.Mutex // lets one Fetch at a time read ctx
}

func (r *routed) serve(route *door.Route, here fasthttp.RequestHandler) {
	ctx := r.ctx
	shards := r.common.Shards()
	if ctx.Request.Header.ContentLength() < 0 {
		r.Body(keptStreamBytesMax)
	} else {
		r.Body(keptBytesMax)
	}
	for until := time.Now().Add(movedWait); ; {
		changed := shards.Changed()
		r.by = shards.Newest()
		shard := route.Over(ctx, r)
		if len(r.body) > 0 && ctx.Request.IsBodyStream() {
			ctx.Request.SetBodyStream(bytes.NewReader(r.body), len(r.body))
		}
		switch reads := route.Runs != door.AtLeader && r.body != nil && len(r.body) == 0; {
		case r.err != nil:
			ctx.SetConnectionClose()
			refusalOfBody(r.err).Send(ctx)
		case shard == placement.All:
		case shard == r.Own():
			here(ctx)
		case reads && (route.AtLeaderIf == nil || !route.AtLeaderIf(ctx)):
			r.common.relay.to(ctx, shard, r.common.RelayRead)
		default:
			r.common.relay.to(ctx, shard, r.common.Relay)
		}
		if len(ctx.Response.Header.Peek(door.HeaderMoved)) == 0 || r.body == nil || time.Now().After(until) {
			ctx.Response.Header.Del(door.HeaderMoved)
			return
		}
		ctx.Response.Reset()
		select {
		case <-changed:
		case <-time.After(movedPause):
		}
	}
}

func refusalOfBody(err error) door.Fetched {
	if _, tooLarge := errors.AsType[*memory.TooLargeError](err); !tooLarge && !errors.Is(err, memory.ErrBusy) {
		err = door.Unreadable(err)
	}
	return fetchedRefusal(door.RefusalFor(err))
}

func fetchedRefusal(r *door.Refusal) door.Fetched {
	header := http.Header{fasthttp.HeaderContentType: {"application/json"}}
	if r.Status == http.StatusServiceUnavailable {
		header.Set(fasthttp.HeaderRetryAfter, strconv.Itoa(int(retryAfter/time.Second)))
	}
	return door.Fetched{Status: r.Status, Header: header, Body: r.JSON()}
}

// Map implements door.Shards.
func (r *routed) Map() *placement.Map { return r.by }

// Own implements door.Shards.
func (r *routed) Own() placement.Number { return r.common.Shards().Shard() }

// Body implements door.Shards.
func (r *routed) Body(limit int) []byte {
	request := &r.ctx.Request
	switch size := request.Header.ContentLength(); {
	case r.body != nil || r.err != nil || size > limit:
	case !request.IsBodyStream():
		r.body = append([]byte{}, request.Body()...)
	case size == 0 || size < -1:
		r.body = []byte{}
	default:
		stream := door.OpenBody(r.ctx)
		start := bytes.NewBuffer([]byte{})
		for more := true; more && start.Len() <= limit && r.err == nil; {
			var n int64
			n, r.err = start.ReadFrom(io.LimitReader(stream, keptStreamBytesMax))
			if more = n == keptStreamBytesMax; more && r.err == nil {
				r.err = r.held.Take(2 * n)
			}
		}
		r.held.Settle()
		if start.Len() <= limit {
			r.body = start.Bytes()
		} else {
			request.SetBodyStream(io.MultiReader(start, stream), -1)
		}
	}
	if len(r.body) > limit {
		return nil
	}
	return r.body
}

// Fetch implements door.Shards.
func (r *routed) Fetch(shard placement.Number, bytesMax int, edit func(*http.Request)) door.Fetched {
	life, cancel := context.WithCancel(r.common.relay.requests)
	defer cancel()
	response, err := r.common.RelayRead(life, &member.Relayed{
		Shard: shard, From: r.ctx, Caller: forwardedCaller(r.ctx), Reading: &r.reading, Edit: func(request *http.Request) {
			request.Method = http.MethodGet
			request.Header.Del(fasthttp.HeaderAcceptEncoding)
			edit(request)
		},
	})
	if err != nil {
		return fetchedRefusal(door.Unavailable("%v", err))
	}
	defer func() { _ = response.Body.Close() }() // it was only read
	var body []byte
	if response.ContentLength <= int64(bytesMax) {
		body, err = io.ReadAll(io.LimitReader(response.Body, int64(bytesMax)+1))
	}
	switch {
	case err != nil:
		return fetchedRefusal(door.Unavailable("the response of shard %d broke off: %v", shard, err))
	case body == nil || len(body) > bytesMax:
		refusal := fetchedRefusal(door.TooLarge("the response of shard %d has more than %d bytes", shard, bytesMax))
		refusal.TooLarge = true
		return refusal
	}
	return door.Fetched{Status: response.StatusCode, Header: response.Header, Body: body}
}
