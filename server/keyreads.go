package server

import (
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/join"
)

// readHere has this node serve a route once it has applied all that was acknowledged.
func (v *values) readHere(handle fasthttp.RequestHandler) fasthttp.RequestHandler {
	return v.common.read(join.GroupValues, handle)
}

// read is readHere, but the leader answers what this node cannot because its keys await a repair.
func (v *values) read(handle fasthttp.RequestHandler) fasthttp.RequestHandler {
	c := v.common
	if c == nil {
		return handle
	}
	here := v.readHere(handle)
	atLeader := v.lead(here)
	// A leader of an older version would send an answer of any size.
	passes := func() bool { return c.KeysDamaged() && c.KeyspacesLeader() != "" && c.AllMend() == nil }
	return func(ctx *fasthttp.RequestCtx) {
		switch {
		case ctx.UserValue(passedKey{}) != nil:
			if here(ctx); ctx.Response.IsBodyStream() { // the node between would hold all of it in memory
				ctx.Response.Reset()
				comeAgain(ctx, "this node's copy of the keys needs a repair, and the answer is too large to pass on: try again or ask another node")
			}
		case ctx.IsGet() || ctx.IsHead():
			if here(ctx); ctx.Response.StatusCode() == fasthttp.StatusServiceUnavailable && passes() {
				ctx.Response.Reset()
				atLeader(ctx)
			}
		case passes(): // a body can be read only once
			atLeader(ctx)
		default:
			here(ctx)
		}
	}
}
