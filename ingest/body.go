package ingest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/valyala/fasthttp"
)

// declaredBytes returns how long the body is or may be.
func declaredBytes(ctx *fasthttp.RequestCtx, limit int) (int, error) {
	n := ctx.Request.Header.ContentLength()
	if ctx.RequestBodyStream() == nil {
		n = len(ctx.PostBody())
	}
	switch {
	case n > limit:
		return 0, bad("the body has %d bytes, the limit is %d", n, limit)
	case n < 0: // it comes in chunks
		return limit, nil
	}
	return n, nil
}

// heldAtFirst bounds what a request holds of the gate received before its body has
// come: a sender may announce much and then be slow.
const heldAtFirst = 1 << 20

// errLong means that a body has more bytes than it may.
var errLong = errors.New("the body is too long")

// read reads all of r, at most limit bytes, into buf, of which it returns what it has
// made. Before the body takes more than held bytes of the gate received, it waits for
// as many again. Who has all that there is may go on.
func (h *Handler) read(ctx context.Context, r io.Reader, buf []byte, held int64, limit int) ([]byte, int64, error) {
	for buf = buf[:0]; ; {
		if all := h.received.limit; int64(len(buf)) >= held && held < all {
			more, err := h.received.pass(ctx, min(max(held, firstReadBytes), all-held))
			if err != nil {
				return buf, held, err
			}
			held += more
		}
		if len(buf) == cap(buf) {
			buf = slices.Grow(buf, max(firstReadBytes, len(buf)))
		}
		end := cap(buf)
		if held < h.received.limit {
			end = min(end, int(held))
		}
		n, err := r.Read(buf[len(buf):end])
		buf = buf[:len(buf)+n]
		switch {
		case len(buf) > limit:
			return buf, held, errLong
		case err == io.EOF:
			return buf, held, nil
		case err != nil:
			return buf, held, unreadable(err)
		}
	}
}

// readBody returns the body, which is read into *buf if the server streams it, and the
// bytes that the request holds of the gate received, also with an error.
func (h *Handler) readBody(ctx *fasthttp.RequestCtx, buf *[]byte, expected int) (body []byte, held int64, err error) {
	stream := ctx.RequestBodyStream()
	if stream == nil {
		held, err = h.received.pass(ctx, int64(expected))
		return ctx.PostBody(), held, err
	}
	expected = min(expected, heldAtFirst) + 1 // the last one sees the end
	if held, err = h.received.pass(ctx, int64(expected)); err != nil {
		return nil, held, err
	}
	*buf, held, err = h.read(ctx, stream, slices.Grow((*buf)[:0], expected), held, h.options.BodyBytesMax)
	switch {
	case err == errLong:
		err = bad("the body has more than %d bytes", h.options.BodyBytesMax)
	case err == nil && cutShort(ctx, len(*buf)):
		err = unreadable(io.ErrUnexpectedEOF)
	}
	return *buf, held, err
}

// cutShort reports whether a body of n bytes is less than was announced.
func cutShort(ctx *fasthttp.RequestCtx, n int) bool { return n < ctx.Request.Header.ContentLength() }

// usualRatio is how many times larger a body mostly is without its compression.
const usualRatio = 8

// packedBlock describes a body that is unpacked in one piece.
func (h *Handler) packedBlock(body []byte, e encoding) (wholeBody, error) {
	p := wholeBody{bytes: body, unpack: unpackSnappy}
	var n uint64
	if e == zstandard {
		var header zstd.Header
		if err := header.Decode(body); err != nil {
			return p, bad("decompress the body as zstd: %w", err)
		}
		p.unpack = h.unpack.zstd
		if !header.HasFCS {
			p.size = usualRatio * len(body)
			p.guess = true
			return p, nil
		}
		n = header.FrameContentSize
	} else {
		length, err := snappy.DecodedLen(body)
		if err != nil {
			return p, bad("decompress the body as snappy: %w", err)
		}
		// No byte of snappy stands for more than 64/3.
		const growth, fixed = 22, 64
		if n = uint64(length); n > growth*uint64(len(body))+fixed {
			return p, bad("decompress the body as snappy: %d bytes cannot become %d", len(body), n)
		}
	}
	if limit := h.options.DecodedBytesMax; n > uint64(limit) {
		return p, tooLarge("the body has %d bytes without its compression, the limit is %d (ingest.max-decoded-bytes)", n, limit)
	}
	p.size = int(n)
	return p, nil
}

func unpackSnappy(c *claim, buf, body []byte) ([]byte, error) {
	out, err := snappy.Decode(emptyBuffer(buf, c.body)[:c.body], body)
	if err != nil {
		return buf, bad("decompress the body as snappy: %w", err)
	}
	return out, nil
}

// emptyBuffer returns buf, or a new buffer if that has less capacity than n.
func emptyBuffer(buf []byte, n int) []byte {
	if cap(buf) < n {
		return make([]byte, 0, n+min(n/8, 1<<20)) // the next body may be a little longer
	}
	return buf[:0]
}

// decompressor undoes zstd. The output is its window, so a window takes no memory of its own.
type decompressor struct {
	open func() (*zstd.Decoder, error) // the decoder never exceeds the capacity it is given
}

func newDecompressor(limit int) decompressor {
	return decompressor{sync.OnceValues(func() (*zstd.Decoder, error) {
		return zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(uint64(max(limit, zstdWindowBytes))),
			zstd.WithDecodeAllCapLimit(true))
	})}
}

// zstdWindowBytes is the window that a frame may name, however short bodies have to be.
const zstdWindowBytes = 32 << 20

// zstd implements wholeBody.unpack.
func (d *decompressor) zstd(c *claim, buf, body []byte) ([]byte, error) {
	decoder, err := d.open()
	if err != nil {
		return buf, fmt.Errorf("set up zstd: %w", err)
	}
	for {
		buf = emptyBuffer(buf, c.body)
		out, err := decoder.DecodeAll(body, buf)
		if outOfCapacity(err) {
			if err := c.widen(); err != nil {
				return buf, err
			}
			continue
		}
		if err != nil {
			return buf, bad("decompress the body as zstd: %w", err)
		}
		for err == nil && len(out) > c.body { // the buffer had more capacity
			err = c.widen()
		}
		return out, err
	}
}

// outOfCapacity reports whether zstd has failed because its output was full. Within a block it has no sentinel for that.
func outOfCapacity(err error) bool {
	return errors.Is(err, zstd.ErrDecoderSizeExceeded) || err != nil && strings.Contains(err.Error(), "output bigger than max block size")
}

// readUnpacked implements wholeBody.unpack for a body that r unpacks.
func readUnpacked(c *claim, buf []byte, r io.Reader) ([]byte, error) {
	buf = emptyBuffer(buf, c.body+1) // the last byte shows that there is more
	for {
		n, err := r.Read(buf[len(buf) : c.body+1])
		buf = buf[:len(buf)+n]
		if len(buf) > c.body {
			if err := c.widen(); err != nil {
				return buf, err
			}
			buf = append(emptyBuffer(buf, c.body+1), buf...)
		}
		if err == io.EOF {
			return buf, nil
		}
		if err != nil {
			return buf, unreadable(err)
		}
	}
}

// isZstd reports whether body starts as a zstd frame does. A queue that an
// agent kept from before it spoke zstd holds snappy blocks under zstd's name;
// no snappy block starts so.
func isZstd(body []byte) bool { return bytes.HasPrefix(body, []byte{0x28, 0xb5, 0x2f, 0xfd}) }
