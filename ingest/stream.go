package ingest

import (
	"context"
	"fmt"
	"time"

	"github.com/valyala/fasthttp"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

// lineFormat is what a format of lines adds to the path that they share.
type lineFormat struct {
	// decode adds what a line holds to dst; or it adds nothing, and says what is
	// wrong with the line.
	decode func(dst *series.Batch, line []byte) error
	// split is that of lineReader.
	split func([]byte) int
	// open reports whether lines that come may change what was decoded last.
	open func() bool
	// end says what is wrong with the first line, if only the whole body can tell. It may be nil.
	end func() error
	// warn says in the response what decode has left out or changed. It may be nil.
	warn func(*fasthttp.RequestCtx, *worker)
	// rows means that decode counts lines, empty ones too, which mean nothing otherwise.
	rows bool
	// comments means that a line that begins with # holds no sample.
	comments bool
	// nanos is what the time of the last line has lost to become milliseconds. It is nil if the format has no finer times.
	nanos *int32
	// unit is that of the timestamps, for timeunit.Refuse.
	unit time.Duration
}

func never() bool { return false }

// pieceBatchBytes is how large a batch grows before it is stored, whatever is
// left of the piece.
const pieceBatchBytes = 32 << 20

// streamed carries out a request with a body of lines, in the format that begin
// returns once it has read the parameters.
func (h *Handler) streamed(ctx *fasthttp.RequestCtx, a *account, begin func(*worker) (lineFormat, error)) error {
	if err := onlyPost(ctx); err != nil && !ctx.IsPut() { // The routes say where PUT is allowed.
		return err
	}
	w := h.workers.Get().(*worker)
	defer h.putWorker(w)
	f, err := begin(w)
	if err != nil {
		return err
	}
	err = h.stream(ctx, f, w, a)
	if f.warn != nil {
		f.warn(ctx, w)
	}
	return err
}

// stream reads, decodes and stores a body of lines piece by piece, so that one of
// any length takes little memory. What was stored stays stored when a later piece
// fails; the sender repeats it, which changes nothing.
func (h *Handler) stream(ctx *fasthttp.RequestCtx, f lineFormat, w *worker, a *account) error {
	body, grows, giveBack, err := h.unpackers.openText(ctx, sentBody(ctx))
	if err != nil {
		return err
	}
	defer giveBack()
	held := int64(0)
	defer func() { h.received.leave(held) }()
	raw := h.buffers.Get().(*[]byte)
	defer h.putBuffer(raw)
	lines := lineReader{
		src: body, max: h.options.LineBytesMax, split: f.split, buf: (*raw)[:0], number: 1,
		tooBig: func(line int) {
			a.lines.add(line, fmt.Errorf("it has more than %d bytes", h.options.LineBytesMax))
		},
	}
	defer func() { *raw = lines.buf }()
	for need := firstPiece(ctx, grows); !lines.done(); need = lines.wanted() {
		if more := min(int64(need), h.received.limit) - held; more > 0 {
			if more, err = h.received.pass(ctx, more); err != nil {
				return err
			}
			held += more
		}
		if err := lines.fill(); err != nil {
			return unreadable(err)
		}
		if err := h.storePiece(ctx, f, w, &lines, a); err != nil {
			return err
		}
	}
	if f.end != nil {
		if err := f.end(); err != nil {
			a.lines.add(1, err)
		}
	}
	return nil
}

// begun is the key of a request's value that tells that a part of it is stored.
type begun struct{}

// Begun reports whether a part of the request that ctx is of is stored already. An
// Appender that answers the rest with ErrThrottled has it sent again from its start,
// which is as much too fast: a long body would never come through.
func Begun(ctx context.Context) bool { return ctx.Value(begun{}) != nil }

// WithBegun returns a context for which Begun reports true.
func WithBegun(ctx context.Context) context.Context { return context.WithValue(ctx, begun{}, true) }

// firstPiece returns how much of a body is read at first; grows means that it may be
// longer than was announced.
func firstPiece(ctx *fasthttp.RequestCtx, grows bool) int {
	n := ctx.Request.Header.ContentLength()
	if n < 0 || n > pieceBytes || grows {
		return pieceBytes
	}
	return n
}

// batchGrowth is how many bytes of batch a byte of line is taken for before it
// is decoded: every field of a line repeats all labels.
const batchGrowth = 8

// storePiece decodes and stores the lines that were read.
func (h *Handler) storePiece(ctx *fasthttp.RequestCtx, f lineFormat, w *worker, lines *lineReader, a *account) error {
	err := w.claim.enter(ctx, min(batchGrowth*int64(len(lines.buf)), h.requestBytesMax))
	if err != nil {
		return err
	}
	defer w.claim.leave()
	for more := true; more; {
		start := h.options.Now()
		more, err = decodeLines(f, w, lines, a)
		if err != nil {
			return unreadable(err)
		}
		if f.nanos != nil {
			h.spreader.Spread(&w.batch, w.nanos, xxh3.HashString(h.TenantName(ctx)))
		}
		h.metrics.decodeSeconds.Observe(h.options.Now().Sub(start).Seconds())
		w.claim.resize(int64(w.batch.MemoryBytes()))
		if err := h.checkCredentials(ctx); err != nil { // A long body may outlast a reload.
			return err
		}
		w.batch.Check = series.CheckStored
		if err := h.store(ctx, w, a, f.unit); err != nil {
			return err
		}
		ctx.SetUserValue(begun{}, true)
		if w.batch.MemoryBytes() > pieceBatchBytes {
			w.batch = series.Batch{}
		}
		w.batch.Reset()
	}
	return nil
}

// openPiecesMax is how many pieces are read on for what a format holds open.
const openPiecesMax = 2

// decodeLines fills w's batch with lines until it is large, its claim cannot grow, or no line is left
// that was read. It reports whether there are more lines.
func decodeLines(f lineFormat, w *worker, lines *lineReader, a *account) (more bool, err error) {
	b := &w.batch
	w.nanos = w.nanos[:0]
	for pieces := 1; ; {
		if !f.rows {
			lines.skipEmpty()
		}
		line, number, ok := lines.next()
		switch {
		case ok:
			if f.comments && number == 1 && lines.done() && hidesLines(line, lines.ends()) {
				a.lines.add(number, errOneComment)
			} else if err := f.decode(b, line); err != nil {
				a.lines.add(number, err)
				lines.untake(line, number)
			}
			for f.nanos != nil && len(w.nanos) < len(b.Timestamps) {
				w.nanos = append(w.nanos, *f.nanos)
			}
			if size := int64(b.MemoryBytes()); (size > pieceBatchBytes || size > w.claim.held && !w.claim.stretch(size)) && !f.open() {
				return true, nil
			}
		case f.open() && !lines.done() && pieces < openPiecesMax && b.MemoryBytes() <= pieceBatchBytes:
			pieces++
			if err := lines.fill(); err != nil {
				return false, err
			}
		default:
			return false, nil
		}
	}
}
