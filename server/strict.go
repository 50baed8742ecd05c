package server

import (
	"bytes"
	"errors"
	"io"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/door"
)

// understand refuses a request of which the handler would ignore a part. It allocates nothing
// for a request that passes.
func understand(ctx *fasthttp.RequestCtx, r *door.Route) error {
	rule := r.Accepts
	if r.AcceptsBy != nil {
		rule = r.AcceptsBy(ctx)
	}
	if ctx.IsOptions() || r.Foreign && !rule.Conditional() {
		return nil
	}
	if err := rule.CheckHeaders(&ctx.Request.Header); err != nil || r.Foreign {
		return err
	}
	if (r.BodyBytesMax == door.Bodyless || !rule.ReadsBody(&ctx.Request.Header)) && hasBody(ctx) {
		return errors.New("this request reads no body: leave it out, and put parameters into the URL")
	}
	return rule.CheckQuery(ctx.QueryArgs())
}

// hasBody reports whether the body says more than the {} that some clients always send.
func hasBody(ctx *fasthttp.RequestCtx) bool {
	const chunked, emptyBytesMax = -1, 64
	if length := ctx.Request.Header.ContentLength(); length <= 0 && length != chunked {
		return false
	}
	if stream := ctx.RequestBodyStream(); stream != nil {
		start, err := io.ReadAll(io.LimitReader(stream, emptyBytesMax+1))
		if err != nil || len(start) > emptyBytesMax {
			ctx.SetConnectionClose() // the rest is not read
			return true
		}
		ctx.Request.SetBodyRaw(start)
	}
	body := ctx.Request.Body()
	if len(body) > emptyBytesMax {
		return true
	}
	body = bytes.Join(bytes.Fields(body), nil)
	return len(body) > 0 && string(body) != "{}"
}
