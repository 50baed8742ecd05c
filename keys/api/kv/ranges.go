package kv

import (
	"bytes"
	"fmt"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
)

// span is the bytes of a value that an answer holds.
type span struct {
	offset, length int64
	partial        bool
}

// wantedSpan returns what a GET asks for of a value with this size and tag. As RFC 9110 allows,
// it is all of the value if Range has another unit or names several ranges.
func wantedSpan(ctx *fasthttp.RequestCtx, size int64, tag string) (span, error) {
	whole := span{length: size}
	h := &ctx.Request.Header
	ctx.Response.Header.Set(fasthttp.HeaderAcceptRanges, "bytes")
	// Values have no date and only strong tags, so nothing else satisfies If-Range.
	if only := h.Peek(fasthttp.HeaderIfRange); ctx.IsHead() || len(only) > 0 && string(only) != tag {
		return whole, nil
	}
	asked := h.Peek(fasthttp.HeaderRange)
	if !bytes.HasPrefix(asked, []byte("bytes=")) || bytes.ContainsRune(asked, ',') {
		return whole, nil
	}
	first, last, err := fasthttp.ParseByteRange(asked, int(size))
	if err != nil {
		ctx.Response.Header.Set(fasthttp.HeaderContentRange, fmt.Sprintf("bytes */%d", size))
		return span{}, api.Refuse(fasthttp.StatusRequestedRangeNotSatisfiable, "bad_data",
			"the range has none of the value's %d bytes", size)
	}
	return span{offset: int64(first), length: int64(last - first + 1), partial: true}, nil
}

// announce makes the answer a partial one, if s is.
func (s span) announce(ctx *fasthttp.RequestCtx, size int64) {
	if s.partial {
		ctx.SetStatusCode(fasthttp.StatusPartialContent)
		ctx.Response.Header.Set(fasthttp.HeaderContentRange, fmt.Sprintf("bytes %d-%d/%d", s.offset, s.offset+s.length-1, size))
	}
}
