package member

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"time"

	"github.com/valyala/fasthttp"
)

// The upload of a large value may take hours, and the leader may refuse it before it has read
// it. fasthttp's client has one deadline for a request and reads no answer after a failed
// write, so such an upload gets a connection of its own.

const (
	// shortBytesMax is up to where a body of unknown size goes the way of small requests.
	shortBytesMax = 64 << 10
	// refusalWait is how long the answer may take when the leader no longer takes the body.
	refusalWait = 5 * time.Second
)

func isUpload(ctx *fasthttp.RequestCtx) bool {
	return ctx.IsPut() && ctx.Request.IsBodyStream() && bytes.HasPrefix(ctx.URI().PathOriginal(), []byte("/kv/v1/"))
}

// keepShort keeps a body of unknown size if it ends soon. Otherwise it stays with the request.
func (r *passage) keepShort() error {
	r.read = true
	stream := r.ctx.RequestBodyStream()
	start, err := io.ReadAll(io.LimitReader(stream, shortBytesMax+1))
	switch {
	case err != nil:
	case len(start) <= shortBytesMax:
		r.body = start
	default:
		r.ctx.Request.SetBodyStream(io.MultiReader(bytes.NewReader(start), stream), -1)
	}
	return err
}

// upload sends request with the body of ctx, and reads the answer meanwhile. The leader
// decides how slow the client may be; the deadlines here only lie beyond that.
func (w *way) upload(ctx *fasthttp.RequestCtx, request *fasthttp.Request) error {
	conn, err := w.client.Dial(w.client.Addr)
	if err != nil {
		return err
	}
	extend := func() error {
		until := time.Now().Add(answerMax)
		return errors.Join(ctx.SetReadDeadline(until), conn.SetDeadline(until))
	}
	if err := conn.SetDeadline(time.Now().Add(answerMax)); err != nil {
		return errors.Join(err, conn.Close())
	}
	answered := make(chan error, 1)
	go func() {
		ctx.Response.Header.DisableNormalizing()
		err := ctx.Response.Read(bufio.NewReader(conn))
		_ = conn.Close() // it ends a write that nobody reads any more
		answered <- err
	}()
	body := &progress{body: ctx.RequestBodyStream(), step: extend}
	request.SetBodyStream(body, max(ctx.Request.Header.ContentLength(), -1))
	buffered := bufio.NewWriterSize(conn, shortBytesMax)
	unsent := request.Write(buffered)
	if unsent == nil {
		unsent = buffered.Flush()
	}
	if unsent != nil {
		giveUp := time.AfterFunc(refusalWait, func() { _ = conn.Close() })
		defer giveUp.Stop()
	}
	if err := <-answered; err != nil {
		return errors.Join(unsent, err)
	}
	if unsent != nil {
		ctx.SetConnectionClose()
	}
	return nil
}

// WithProgress returns a reader that calls step whenever another MiB of body has been read.
func WithProgress(body io.Reader, step func() error) io.Reader {
	return &progress{body: body, step: step}
}

// progress calls step whenever another MiB of a body has been read.
type progress struct {
	body  io.Reader
	step  func() error
	since int // bytes
}

// Read implements io.Reader.
func (p *progress) Read(b []byte) (int, error) {
	if p.since >= 1<<20 {
		p.since = 0
		if err := p.step(); err != nil {
			return 0, err
		}
	}
	n, err := p.body.Read(b)
	p.since += n
	return n, err
}
