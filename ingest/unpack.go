package ingest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/intake"
	"github.com/varve-db/varve/internal/memory"
)

// unpackers undo the compression of bodies that are read as streams. They are
// kept for reuse.
type unpackers struct {
	intake.Opener
	account *memory.Account // is charged for the windows of zstd
}

// compressions are the values of Content-Encoding that stand for one.
var compressions = map[string]intake.Compression{
	"gzip": intake.Gzip, "x-gzip": intake.Gzip, "zstd": intake.Zstd, "snappy": intake.SnappyFrames, "x-snappy-framed": intake.SnappyFrames,
	"deflate": intake.Deflate,
}

// compressionOf returns the compression that a request's header names, if it names one.
func compressionOf(ctx *fasthttp.RequestCtx) (from intake.Compression, compressed bool, err error) {
	name := strings.ToLower(strings.TrimSpace(string(ctx.Request.Header.ContentEncoding())))
	from, compressed = compressions[name]
	if !compressed && name != "" && name != "identity" {
		err = unsupported("content encoding %q is not supported; gzip, deflate, zstd and snappy's framing format are", name)
	}
	return from, compressed, err
}

// open returns body, which is that of a request, without the compression that its
// header names. The caller hands back what it has read of by calling the function.
func (u *unpackers) open(ctx *fasthttp.RequestCtx, body io.Reader) (io.Reader, func(), error) {
	from, compressed, err := compressionOf(ctx)
	if !compressed {
		return body, func() {}, err
	}
	r, giveBack, err := u.UnpackCharged(from, body, u.account)
	if err != nil {
		return nil, nil, unreadable(err)
	}
	return r, giveBack, nil
}

// openText is open for a body of text, however it was saved: see intake. It reports
// whether there may be more text than the body has bytes.
func (u *unpackers) openText(ctx *fasthttp.RequestCtx, body io.Reader) (text io.Reader, grows bool, giveBack func(), err error) {
	r, leave, err := u.open(ctx, body)
	if err != nil {
		return nil, false, nil, err
	}
	t, err := u.OpenCharged(r, u.account)
	if err != nil {
		leave()
		return nil, false, nil, unreadable(err)
	}
	return t, t.Grows() || r != body, func() { t.Close(); leave() }, nil
}

// openWhole is open for a body of OTLP, which is text where it is JSON.
func (u *unpackers) openWhole(ctx *fasthttp.RequestCtx, body io.Reader) (io.Reader, func(), error) {
	if asJSON, err := otlpType(ctx); err != nil || !asJSON {
		return u.open(ctx, body)
	}
	r, _, giveBack, err := u.openText(ctx, body)
	return r, giveBack, err
}

// sentBody returns the body as it was sent. A body that is shorter than was
// announced ends in an error.
func sentBody(ctx *fasthttp.RequestCtx) io.Reader {
	stream := ctx.RequestBodyStream()
	if stream == nil {
		return bytes.NewReader(ctx.PostBody())
	}
	return &announced{src: stream, missing: ctx.Request.Header.ContentLength()}
}

// announced is a stream that knows how many bytes it should have; missing is
// negative where nobody said.
type announced struct {
	src     io.Reader
	missing int
}

func (a *announced) Read(p []byte) (int, error) {
	n, err := a.src.Read(p)
	if a.missing >= 0 {
		a.missing = max(0, a.missing-n)
	}
	if err == io.EOF && a.missing > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// unreadable is the sender's fault: the body is cut short, or is not what its
// headers say. One that is late has nothing wrong with it, and may come again.
func unreadable(err error) error {
	if network, ok := errors.AsType[net.Error](err); ok && network.Timeout() {
		return rejection{fasthttp.StatusServiceUnavailable, errors.New("the body did not arrive in time, send it again")}
	}
	if errors.Is(err, memory.ErrBusy) {
		return fmt.Errorf("%w: %w", ErrOverloaded, err)
	}
	if _, beyond := errors.AsType[*memory.TooLargeError](err); beyond {
		return tooLarge("%w", err)
	}
	return bad("read the body: %w", err)
}
