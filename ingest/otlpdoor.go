package ingest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"mime"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/ingest/otlp"
	"github.com/varve-db/varve/ingest/timeunit"
	"github.com/varve-db/varve/internal/inflate"
	"github.com/varve-db/varve/internal/intake"
	"github.com/varve-db/varve/series"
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

// errRelayed means that a request has deltas, and gets the response of the node that adds them up.
var errRelayed = errors.New("another node serves the request")

// OTLP serves metrics of OpenTelemetry over HTTP, in protobuf or JSON.
func (h *Handler) OTLP(ctx *fasthttp.RequestCtx) {
	a := &account{}
	asJSON, err := otlpType(ctx)
	if err == nil {
		err = h.storeOTLP(ctx, asJSON, a)
	}
	if errors.Is(err, errRelayed) {
		return
	}
	status, words := h.verdict(ctx, a, err)
	if err != nil {
		h.conclude(ctx, otlpMetrics, a, otlpStatus(status))
		failOTLP(ctx, asJSON, words)
		return
	}
	a.tellMerged(ctx)
	h.conclude(ctx, otlpMetrics, a, fasthttp.StatusOK) // what was refused is told in the body
	contentType, respond := mediaType, otlp.AppendResponse
	if asJSON {
		contentType, respond = jsonType, otlp.AppendResponseJSON
	}
	ctx.SetContentType(contentType)
	ctx.SetBody(respond(nil, a.points, joinClauses(words, a.warning)))
}

func joinClauses(first, second string) string {
	if first == "" || second == "" {
		return first + second
	}
	return first + "; " + second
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
	w := h.workers.Get().(*worker)
	defer h.putWorker(w)
	if err := h.fillOTLP(ctx, w, asJSON, a); err != nil {
		return err
	}
	if err := h.storeAdded(ctx, w); err != nil {
		return err
	}
	w.batch.Patience = h.arrivals.patienceOf(ctx)
	err := h.store(ctx, w, a, time.Nanosecond)
	if err == nil {
		w.otlp.Stored()
	}
	a.points = w.otlp.Rejected(a.byStorage)
	a.warning = joinClauses(a.mixture, w.otlp.Warning())
	return err
}

// storeAdded stores the zeros and sums that precede the request's samples. The sender has not sent them, so its
// response does not count them. What refuses them also refuses the samples that follow.
func (h *Handler) storeAdded(ctx *fasthttp.RequestCtx, w *worker) error {
	added := w.otlp.Added()
	timeunit.Refuse(added, time.Nanosecond, new(series.Refusals))
	if len(added.Rows) == 0 {
		return nil
	}
	w.claim.offerWait(ctx)
	added.Source = SourceOf(ctx)
	_, err := h.appender.Append(ctx, h.options.Tenant(ctx), added)
	return err
}

// fillOTLP reads, decompresses and decodes the body into w's batch.
func (h *Handler) fillOTLP(ctx *fasthttp.RequestCtx, w *worker, asJSON bool, a *account) error {
	forced, err := h.forcedLabels(ctx)
	if err != nil {
		return err
	}
	raw := h.buffers.Get().(*[]byte)
	defer h.putBuffer(raw)
	held, err := h.readOTLP(ctx, raw)
	defer func() { h.received.leave(held) }()
	if err != nil {
		return err
	}
	held = h.received.resize(held, int64(len(*raw)))
	sent, err := h.packedOTLP(ctx, *raw, asJSON)
	if err != nil {
		return err
	}
	err = h.decodeWhole(ctx, w, sent, func(plain []byte) error {
		if asJSON && !utf8.Valid(plain) { // the decoder would store other letters
			return bad("the JSON is not in UTF-8")
		}
		w.otlp.SetUserAgent(ctx.UserAgent())
		w.otlp.Watch(h.writers(), h.TenantName(ctx), h.mixtureFinder(ctx, a))
		w.otlp.Force(forced, h.mergeFinder(ctx, forced, a))
		decode := w.otlp.Decode
		if asJSON {
			decode = w.otlp.DecodeJSON
		}
		w.batch.Recognize(h.options.Recognize(ctx))
		if err := decode(&w.batch, plain); err != nil {
			return undecodable(err, otlp.ErrTooLarge)
		}
		return h.settleOTLP(ctx, w)
	})
	if errors.Is(err, errRelayed) {
		// The body stays charged while the request waits for the other node. Its batch must hold up no flush.
		w.batch.Reset()
		w.claim.leave()
		ctx.Request.SetBodyRaw(*raw)
		defer ctx.Request.ResetBody()
		h.options.RelayDeltas(ctx, h.OTLP)
	}
	return err
}

// settleOTLP completes the batch of a decoded request.
func (h *Handler) settleOTLP(ctx *fasthttp.RequestCtx, w *worker) error {
	if w.otlp.HasDeltas() && !h.options.AddsDeltas() {
		return errRelayed
	}
	if w.otlp.MayRead() { // Asking for the tenant creates it, which a request without samples must not do.
		w.otlp.Tenant = h.options.Tenant(ctx)
	}
	w.claim.await = func() error { // a second decoding would find its own deltas added already
		_, err := h.large.pass(ctx, 1)
		return err
	}
	if err := w.otlp.Settle(ctx); errors.Is(err, otlp.ErrSumsUnread) {
		return fmt.Errorf("%w: %w", ErrOverloaded, err)
	} else if err != nil {
		return undecodable(err, otlp.ErrTooLarge)
	}
	h.decodedInto(w, &w.otlp.Allowance)
	return nil
}

// readOTLP reads the body as it is sent into buf. It returns the bytes that it holds of the gate
// received, also with an error.
func (h *Handler) readOTLP(ctx *fasthttp.RequestCtx, buf *[]byte) (held int64, err error) {
	if _, _, err := compressionOf(ctx); err != nil {
		return 0, err
	}
	expected := ctx.Request.Header.ContentLength()
	if limit := h.options.otlpBodyBytesMax(); expected > limit {
		return 0, tooLarge("the body has %d bytes, the limit is %d", expected, limit)
	}
	if expected < 0 {
		expected = firstReadBytes
	}
	expected = min(expected, heldAtFirst) + 1 // the last one sees the end
	if held, err = h.received.pass(ctx, int64(expected)); err != nil {
		return 0, err
	}
	limit := max(h.options.DecodedBytesMax, ctx.Request.Header.ContentLength())
	*buf, held, err = h.read(ctx, sentBody(ctx), slices.Grow((*buf)[:0], expected), held, limit)
	if err == errLong {
		err = tooLarge("the body has more than %d bytes (ingest.max-decoded-bytes)", limit)
	}
	return held, err
}

// snappyFrames is how snappy's framing format begins. Collectors of OpenTelemetry
// sent it under the name of snappy, and send blocks since 2025.
const snappyFrames = "\xff\x06\x00\x00sNaPpY"

// packedOTLP describes a body of OTLP, which is text where it is JSON.
func (h *Handler) packedOTLP(ctx *fasthttp.RequestCtx, body []byte, asJSON bool) (wholeBody, error) {
	from, compressed, _ := compressionOf(ctx) // readOTLP has checked it
	switch {
	case isEncoding(&ctx.Request.Header, "snappy") && !bytes.HasPrefix(body, []byte(snappyFrames)):
		return h.packedBlock(body, snappyBlock)
	case !asJSON && !compressed && len(body) > h.options.DecodedBytesMax:
		return wholeBody{}, tooLarge("the body has more than %d bytes (ingest.max-decoded-bytes)", h.options.DecodedBytesMax)
	case !asJSON && !compressed:
		return wholeBody{bytes: body, size: len(body)}, nil
	case !asJSON && from == intake.Zstd && len(body) > 0:
		return h.packedBlock(body, zstandard)
	}
	p := wholeBody{bytes: body, size: len(body), guess: true}
	gzipped := compressed && from == intake.Gzip && len(body) >= 4
	if gzipped {
		const ratioMax = 1032
		size := int64(binary.LittleEndian.Uint32(body[len(body)-4:])) // gzip ends with it
		p.size = int(min(size, ratioMax*int64(len(body)), int64(h.options.DecodedBytesMax)))
	} else if compressed {
		p.size *= usualRatio
	}
	p.unpack = func(c *claim, buf, body []byte) ([]byte, error) {
		if gzipped && !asJSON { // It is faster in one piece. What inflate declines is unpacked as a stream.
			buf = emptyBuffer(buf, c.body+inflateSlackBytes)
			if plain, ok := inflate.Gzip(buf, body, c.body+inflateSlackBytes); ok && len(plain) <= c.body {
				return plain, nil
			}
		}
		r, giveBack, err := h.unpackers.openWhole(ctx, bytes.NewReader(body))
		if err != nil {
			return buf, err
		}
		defer giveBack()
		return readUnpacked(c, buf, r)
	}
	return p, nil
}

// inflateSlackBytes is enough for what package inflate wants behind its output.
const inflateSlackBytes = 1 << 10
