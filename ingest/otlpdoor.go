package ingest

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"mime"
	"unicode/utf8"

	"github.com/klauspost/compress/snappy"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/ingest/otlp"
	"github.com/varve-db/varve/internal/inflate"
)

const jsonType = "application/json"

// gRPC's codes, by which OTLP names what went wrong.
const (
	codeInvalidArgument   = 3
	codePermissionDenied  = 7
	codeResourceExhausted = 8
	codeUnavailable       = 14
	codeUnauthenticated   = 16
)

// OTLP serves metrics of OpenTelemetry over HTTP, in protobuf or JSON.
func (h *Handler) OTLP(ctx *fasthttp.RequestCtx) {
	a := &account{}
	asJSON, err := otlpType(ctx)
	if err == nil {
		err = h.storeOTLP(ctx, asJSON, a)
	}
	status, words := h.verdict(ctx, a, err)
	if err != nil {
		h.conclude(ctx, otlpMetrics, a, otlpStatus(status))
		failOTLP(ctx, asJSON, words)
		return
	}
	h.conclude(ctx, otlpMetrics, a, fasthttp.StatusOK) // what was refused is told in the body
	contentType, respond := mediaType, otlp.AppendResponse
	if asJSON {
		contentType, respond = jsonType, otlp.AppendResponseJSON
	}
	ctx.SetContentType(contentType)
	ctx.SetBody(respond(nil, a.points, words))
}

// otlpType reports whether a request is in JSON.
func otlpType(ctx *fasthttp.RequestCtx) (bool, error) {
	if err := onlyPost(ctx); err != nil {
		return false, err
	}
	contentType := string(ctx.Request.Header.ContentType())
	media, _, err := mime.ParseMediaType(contentType)
	switch {
	case err == nil && media == jsonType:
		return true, nil
	case err == nil && media == mediaType:
		return false, nil
	}
	return false, unsupported("content type %q is not supported, %s and %s are", contentType, mediaType, jsonType)
}

func otlpCode(status int) int {
	switch status {
	case fasthttp.StatusServiceUnavailable:
		return codeUnavailable
	case fasthttp.StatusTooManyRequests, fasthttp.StatusRequestEntityTooLarge:
		return codeResourceExhausted
	case fasthttp.StatusUnauthorized:
		return codeUnauthenticated
	case fasthttp.StatusForbidden:
		return codePermissionDenied
	}
	return codeInvalidArgument
}

// storeOTLP reads, decodes and stores a request.
func (h *Handler) storeOTLP(ctx *fasthttp.RequestCtx, asJSON bool, a *account) error {
	buf := h.buffers.Get().(*[]byte)
	defer h.putBuffer(buf)
	held, err := h.readWhole(ctx, asJSON, buf)
	defer func() { h.received.leave(held) }()
	if err != nil {
		return err
	}
	if asJSON && !utf8.Valid(*buf) { // the decoder would store other letters
		return bad("the JSON is not in UTF-8")
	}
	taken, err := h.decoded.pass(ctx, int64(len(*buf)))
	if err != nil {
		return err
	}
	defer func() { h.decoded.leave(taken) }()
	w := h.workers.Get().(*worker)
	defer h.putWorker(w)
	start := h.options.Now()
	if h.options.OTLP.Deltas != nil { // which are kept by tenant; else one is made by what is stored
		w.otlp.Tenant = h.options.Tenant(ctx)
	}
	decode := w.otlp.Decode
	if asJSON {
		decode = w.otlp.DecodeJSON
	}
	if err = decode(&w.batch, *buf); errors.Is(err, otlp.ErrTooLarge) {
		extra, full := h.decoded.pass(ctx, min(sharedBytesMax, h.decoded.limit-taken))
		if full != nil {
			return full
		}
		taken += extra
		w.batch.Reset()
		w.otlp.ExtraBytes = int(extra)
		err = decode(&w.batch, *buf)
		w.otlp.ExtraBytes = 0
	}
	if err != nil {
		return rejection{fasthttp.StatusBadRequest, err}
	}
	h.metrics.decodeSeconds.Observe(h.options.Now().Sub(start).Seconds())
	taken = h.decoded.resize(taken, int64(w.batch.MemoryBytes()))
	w.batch.Patience = h.arrivals.patience(ctx.ConnID(), ctx.ConnRequestNum(), ctx.Time())
	err = h.store(ctx, &w.batch, a)
	a.points = w.otlp.Rejected(a.byStorage)
	return err
}

// usualRatio is how many times larger a body mostly is without its compression.
const usualRatio = 8

// readWhole reads into buf a body that can only be decoded as a whole, without
// its compression. It returns the bytes that it holds of the gate received, also
// with an error.
func (h *Handler) readWhole(ctx *fasthttp.RequestCtx, asJSON bool, buf *[]byte) (held int64, err error) {
	announced := ctx.Request.Header.ContentLength()
	if limit := h.options.otlpBodyBytesMax(); announced > limit {
		return 0, tooLarge("the body has %d bytes, the limit is %d", announced, limit)
	}
	body := sentBody(ctx)
	if !asJSON && announced > 0 && announced < heldAtFirst && isEncoding(&ctx.Request.Header, "gzip") {
		return h.readGzip(ctx, body, buf)
	}
	if bytes.EqualFold(ctx.Request.Header.ContentEncoding(), []byte("snappy")) {
		seen := bufio.NewReader(body)
		start, err := seen.Peek(len(snappyFrames))
		if err != nil && err != io.EOF {
			return 0, unreadable(err)
		}
		if string(start) != snappyFrames {
			return h.readBlock(ctx, seen, buf)
		}
		body = seen
	}
	r, giveBack, err := h.unpackers.openWhole(ctx, body)
	if err != nil {
		return 0, err
	}
	defer giveBack()
	expected := max(announced, firstReadBytes)
	if len(ctx.Request.Header.ContentEncoding()) > 0 {
		expected *= usualRatio
	}
	if held, err = h.received.pass(ctx, int64(min(expected, heldAtFirst)+1)); err != nil {
		return 0, err
	}
	return h.readUnpacked(ctx, r, buf, held)
}

// readUnpacked ends readWhole: r has the body without its compression.
func (h *Handler) readUnpacked(ctx *fasthttp.RequestCtx, r io.Reader, buf *[]byte, held int64) (_ int64, err error) {
	*buf, held, err = h.read(ctx, r, *buf, held, h.options.DecodedBytesMax)
	if err == errLong {
		err = tooLarge("the body has more than %d bytes without its compression", h.options.DecodedBytesMax)
	}
	return held, err
}

// trustedRatio bounds the room that is made for a body on its own word, in times its size.
const trustedRatio = 64

// readGzip is readWhole for a small body in gzip, which is unpacked faster in one piece. What
// inflate declines is unpacked as a stream.
func (h *Handler) readGzip(ctx *fasthttp.RequestCtx, body io.Reader, buf *[]byte) (held int64, err error) {
	raw := h.buffers.Get().(*[]byte)
	defer h.putBuffer(raw)
	if held, err = h.received.pass(ctx, int64(ctx.Request.Header.ContentLength())+1); err != nil {
		return 0, err
	}
	if *raw, held, err = h.read(ctx, body, *raw, held, h.options.otlpBodyBytesMax()); err != nil {
		if err == errLong {
			err = tooLarge("the body has more than %d bytes", h.options.otlpBodyBytesMax())
		}
		return held, err
	}
	size := int64(math.MaxInt64)
	if n := len(*raw); n >= 4 {
		size = int64(binary.LittleEndian.Uint32((*raw)[n-4:])) // gzip ends with it
	}
	if size <= min(trustedRatio*int64(len(*raw)), h.received.limit-held) {
		more, err := h.received.pass(ctx, size)
		if err != nil {
			return held, err
		}
		held += more
		if plain, ok := inflate.Gzip(*buf, *raw, h.options.DecodedBytesMax); ok {
			*buf = plain
			return held, nil
		}
	}
	r, giveBack, err := h.unpackers.open(ctx, bytes.NewReader(*raw))
	if err != nil {
		return held, err
	}
	defer giveBack()
	return h.readUnpacked(ctx, r, buf, held)
}

// snappyFrames is how snappy's framing format begins. Collectors of OpenTelemetry
// sent it under the name of snappy, and send blocks since 2025.
const snappyFrames = "\xff\x06\x00\x00sNaPpY"

// readBlock is readWhole for a body in snappy's block format.
func (h *Handler) readBlock(ctx *fasthttp.RequestCtx, body io.Reader, buf *[]byte) (held int64, err error) {
	raw := h.buffers.Get().(*[]byte)
	defer h.putBuffer(raw)
	if held, err = h.received.pass(ctx, firstReadBytes); err != nil {
		return 0, err
	}
	*raw, held, err = h.read(ctx, body, *raw, held, h.options.otlpBodyBytesMax())
	if err == errLong {
		err = tooLarge("the body has more than %d bytes", h.options.otlpBodyBytesMax())
	}
	if err != nil {
		return held, err
	}
	if n, err := snappy.DecodedLen(*raw); err == nil && n > h.options.DecodedBytesMax {
		return held, tooLarge("the body has %d bytes without its compression, the limit is %d", n, h.options.DecodedBytesMax)
	}
	size, err := decodedBytes(*raw, snappyBlock, h.options.DecodedBytesMax)
	if err != nil {
		return held, err
	}
	if more := min(int64(size), h.received.limit-held); more > 0 { // who has all that there is may go on
		if more, err = h.received.pass(ctx, more); err != nil {
			return held, err
		}
		held += more
	}
	*buf, err = h.unpack.decompress(*buf, *raw, snappyBlock, size)
	return held, err
}
