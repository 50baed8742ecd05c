package kv

import (
	"bytes"
	"context"
	"errors"
	"io"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/internal/memory"
)

const (
	// countedBytesMin is from what size on a value counts for the memory that requests
	// share: smaller ones are gone before it matters.
	countedBytesMin = 64 << 10
	// copies is how often a value is in memory while it is written or listed.
	copies = 2
	// unknownBytes is what a body counts for that does not tell its size, until it is longer.
	unknownBytes = 1 << 20
)

// hold charges what the request's body takes until the request is over. The account is
// to be closed.
func (h *Handler) hold(ctx *fasthttp.RequestCtx, limit int) (*memory.Account, error) {
	size := ctx.Request.Header.ContentLength()
	if size < 0 {
		size = unknownBytes
	}
	if size < countedBytesMin || size > limit { // it is refused for its size
		return nil, nil
	}
	held := h.memory.Open(nil)
	if err := held.Take(copies * int64(size)); err != nil {
		held.Close()
		return nil, api.RefusalFor(err)
	}
	return held, nil
}

// readCharged reads up to limit bytes, and charges what held does not cover yet. held may be nil.
func readCharged(from io.Reader, limit int, held *memory.Account) ([]byte, error) {
	expected := expectedBytes(from, held)
	return api.ReadAll(from, api.Limit{Bytes: limit, Expected: expected, TooLarge: bodyTooLarge, Charge: func(bytes int) error {
		if missing := copies*int64(bytes) - held.Held(); missing > 0 && bytes >= countedBytesMin {
			return held.Take(missing)
		}
		return nil
	}})
}

// expectedBytes returns the announced size of a body that is small or charged already, or else 0.
func expectedBytes(from io.Reader, held *memory.Account) int {
	body, raw := from.(*api.Body)
	if !raw || body.Announced > max(countedBytesMin, held.Held()/copies) {
		return 0
	}
	return int(max(body.Announced, 0))
}

func bodyTooLarge(limit int) error { return api.TooLarge("the body has more than %d bytes", limit) }

// lockedWaitMax is how long after its arrival a transaction still waits for memory. It holds the
// locks of its keys meanwhile, so the waits of those behind it would add up.
const lockedWaitMax = 10 * time.Second

// takeBefore is Account.Take that waits until a deadline at most.
func takeBefore(deadline time.Time, held *memory.Account, bytes int64) error {
	wait, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	held.Until(wait.Done())
	defer held.Until(nil)
	if err := held.Take(bytes); !errors.Is(err, memory.ErrEnded) {
		return err
	}
	return memory.ErrBusy
}

// heldValue is a large value on its way to its client.
type heldValue struct {
	*bytes.Reader
	held *memory.Account
}

// Close implements io.Closer: fasthttp calls it when the value is sent.
func (v heldValue) Close() error {
	v.held.Close()
	return nil
}

// sendValue makes value the body of the answer.
func (h *Handler) sendValue(ctx *fasthttp.RequestCtx, value []byte) error {
	ctx.SetContentType("application/octet-stream")
	if len(value) < countedBytesMin || ctx.IsHead() {
		ctx.Response.SetBodyRaw(value)
		ctx.Response.SkipBody = ctx.IsHead()
		return nil
	}
	held := h.memory.Open(nil)
	if err := held.Take(int64(len(value))); err != nil {
		held.Close()
		return api.RefusalFor(err)
	}
	ctx.Response.SetBodyStream(heldValue{bytes.NewReader(value), held}, len(value))
	return nil
}
