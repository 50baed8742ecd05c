package ingest

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/series"
)

// A request claims the memory for its unpacked body and its batch before it builds them:
//
//  1. It waits at the gate decoded for the size of the unpacked body, or for a guess of it.
//  2. While it unpacks and decodes, its claim grows without waiting: a decoder may hold the index.
//  3. A claim above a quarter of that gate moves to the gate large, which takes one request at a
//     time. So a large request holds up only other large ones.
//  4. If the claim cannot grow now, the request frees all but its packed body, waits for twice as
//     much, and begins again.
//  5. A request that needs more than requestBytesMax is refused. One that needs more than the series
//     have left is told to come again (room.go).

// errOutgrown means that a claim cannot grow without waiting.
var errOutgrown = errors.New("the request has to wait for more memory")

// ordinaryBytesMin is the least that a claim may hold at the gate decoded, however narrow that is.
const ordinaryBytesMin = 8 << 20

// claim is the memory of one request.
type claim struct {
	handler *Handler
	waiter  *roomWaiter
	gate    *gate // nil while nothing is held
	held    int64
	body    int       // of held, the bytes for the unpacked body
	wanted  int64     // when it was outgrown
	entered time.Time // when its unpacking began
	// await, if set, waits for the gate large in place of step 4.
	await func() error
}

// requestBytesMax lets one write exceed the request memory by half, as work that cannot wait may.
func requestBytesMax(use *memory.Use) int64 { return min(use.Limit(), math.MaxInt64/4) / 2 * 3 }

func (h *Handler) ordinaryBytesMax() int64 { return max(h.decoded.limit/4, ordinaryBytesMin) }

func (h *Handler) beyondMemory() error {
	return tooLarge("the request unpacks to more than %d MiB of memory, which is the limit for one write (it follows storage.memory); "+
		"send smaller requests", h.requestBytesMax>>20)
}

// enter gives back what c holds, and waits for n bytes.
func (c *claim) enter(ctx context.Context, n int64) (err error) {
	h := c.handler
	c.leave()
	if n <= h.ordinaryBytesMax() {
		if c.held, err = h.decoded.pass(ctx, n); err == nil {
			c.gate = h.decoded
		}
		return err
	}
	if _, err = h.large.pass(ctx, 1); err == nil {
		c.gate = h.large
		c.held = h.large.resize(1, n)
	}
	return err
}

// stretch makes c hold n bytes, which is more than before, if its gate has room for them now.
func (c *claim) stretch(n int64) bool {
	switch h := c.handler; {
	case c.gate == h.large:
		c.resize(n)
	case n <= h.ordinaryBytesMax() && h.decoded.stretch(c.held, n):
		c.held = n
	}
	return c.held == n
}

// grow makes c hold at least n bytes.
func (c *claim) grow(n int64) error {
	h := c.handler
	switch {
	case n > h.requestBytesMax:
		return h.beyondMemory()
	case n <= c.held || c.stretch(n):
		return nil
	case h.large.try(1):
	case c.await == nil:
		c.wanted = n
		return errOutgrown
	default:
		if err := c.await(); err != nil {
			return err
		}
	}
	h.large.resize(1, n)
	c.leave()
	c.gate = h.large
	c.held = n
	return nil
}

// ask implements series.Allowance.Ask. It takes a quarter more, so that it is asked seldom.
func (w *worker) ask(total int) (room int, err error) {
	c := &w.claim
	most := c.handler.requestBytesMax
	n := int64(c.body) + int64(total)
	if err := c.handler.checkRoom(n); err != nil {
		return 0, err
	}
	if err := c.grow(max(n, min(n+int64(total/4), most))); err != nil {
		return 0, err
	}
	room = int(min(c.held, most)) - c.body
	if total > ordinaryBytesMin { // append would copy the batch for each quarter, and leave five times its size as garbage
		const stride, lastStride = 2.5, 8 // a copy near the limit would double the peak
		factor := float64(most-int64(c.body)) / float64(total)
		if factor > lastStride || c.gate != c.handler.large {
			factor = min(factor, stride)
		}
		w.batch.Enlarge(float64(room)/float64(total), factor)
	}
	return room, nil
}

// widen doubles the bytes for a body that is longer than was guessed.
func (c *claim) widen() error {
	h := c.handler
	most := int(min(int64(h.options.DecodedBytesMax), h.requestBytesMax))
	switch {
	case c.body >= h.options.DecodedBytesMax:
		return tooLarge("the body has more than %d bytes without its compression (ingest.max-decoded-bytes)", h.options.DecodedBytesMax)
	case c.body >= most:
		return h.beyondMemory()
	}
	c.body += min(max(c.body, firstReadBytes), most-c.body)
	if err := h.checkRoom(int64(c.body)); err != nil {
		return err
	}
	return c.grow(int64(c.body))
}

// resize makes c hold n bytes that exist already. It keeps its place at the gate large.
func (c *claim) resize(n int64) { c.held = c.gate.resize(c.held, max(n, 1)) }

func (c *claim) leave() {
	if c.gate != nil {
		c.gate.leave(c.held)
	}
	c.gate = nil
	c.held = 0
}

// wholeBody is a body that is decoded in one piece, as it has arrived.
type wholeBody struct {
	bytes []byte
	size  int  // without its compression
	guess bool // size may be wrong
	// unpack returns the body without its compression in buf, whose capacity it may replace. It
	// has c.body bytes, and calls c.widen for more. It is nil if there is no compression.
	unpack func(c *claim, buf, body []byte) ([]byte, error)
}

// decodeWhole takes the steps above. Decode fills w's batch, and may run several times.
func (h *Handler) decodeWhole(ctx context.Context, w *worker, p wholeBody, decode func(plain []byte) error) error {
	c := &w.claim
	if !p.guess && int64(p.size) > h.requestBytesMax {
		return h.beyondMemory()
	}
	buf := h.buffers.Get().(*[]byte)
	defer h.putBuffer(buf)
	c.body = int(min(int64(min(p.size, h.options.DecodedBytesMax)), h.requestBytesMax))
	if err := h.checkRoom(int64(c.body)); err != nil {
		return err
	}
	for n := int64(c.body); ; n = c.wanted + min(c.wanted, h.requestBytesMax-c.wanted) {
		err := c.enter(ctx, n)
		c.entered = h.options.Now()
		plain := p.bytes
		if err == nil && p.unpack != nil {
			*buf, err = p.unpack(c, *buf, p.bytes)
			plain = *buf
		}
		if err == nil {
			c.body = len(plain)
			err = decode(plain)
		}
		if e, ok := errors.AsType[series.LimitError](err); ok && int64(c.body)+int64(e.Bytes) > h.requestBytesMax {
			return h.beyondMemory() // one charge has passed both limits, and this is the lower one
		}
		if !errors.Is(err, errOutgrown) {
			return err
		}
		*buf = nil
		w.batch.Reset()
		h.renew(w)
	}
}

// undecodable returns the error of a decoder as the sender gets it. Errors of the claim stay as they are.
func undecodable(err, decoderTooLarge error) error {
	if _, refused := errors.AsType[rejection](err); err == nil || refused || errors.Is(err, errOutgrown) || errors.Is(err, ErrOverloaded) {
		return err
	}
	if errors.Is(err, decoderTooLarge) {
		return tooLarge("%w", err)
	}
	if errors.Is(err, context.Canceled) {
		return err
	}
	return bad("%w", err)
}
