package api

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/memory"
)

// Body reads the body of a request as it was sent. It fails if the body is shorter than announced:
// fasthttp's stream just ends when the client leaves, and half a value must not be stored.
type Body struct {
	// Received counts the bytes read so far. Announced is negative if the request tells no length.
	Received, Announced int64

	from io.Reader
	cut  bool
}

// OpenBody returns the request's body, whether or not the server streams bodies.
func OpenBody(ctx *fasthttp.RequestCtx) *Body {
	b := &Body{from: ctx.RequestBodyStream(), Announced: int64(ctx.Request.Header.ContentLength())}
	if b.from == nil {
		b.from = bytes.NewReader(ctx.Request.Body())
	}
	return b
}

// Read implements io.Reader.
func (b *Body) Read(p []byte) (int, error) {
	n, err := b.from.Read(p)
	b.Received += int64(n)
	if errors.Is(err, io.EOF) && b.Received < b.Announced {
		b.cut = true
		err = fmt.Errorf("it ends after %d of %d bytes", b.Received, b.Announced)
	}
	return n, err
}

// Limit bounds a body that is read whole.
type Limit struct {
	Bytes int
	// TooLarge returns the error for a body of more than Bytes.
	TooLarge func(limit int) error
	// Charge takes memory for the bytes read so far. It is called after each read, and its error
	// ends the reading.
	Charge func(bytes int) error
	// Expected is how many bytes are allocated before they arrive, which saves copies. It may be 0.
	Expected int
}

// ReadAll reads a Body, or the text that is decoded from one.
func ReadAll(from io.Reader, limit Limit) ([]byte, error) {
	r := &limitedReader{from: from, limit: limit}
	all, err := r.readAll()
	switch body, raw := from.(*Body); {
	case r.refused != nil:
		return nil, r.refused
	case raw && body.cut:
		return nil, BadRequest("the body ends after %d of %d bytes", body.Received, body.Announced)
	case err != nil:
		return nil, Unreadable(err)
	}
	return all, nil
}

type limitedReader struct {
	from    io.Reader
	limit   Limit
	bytes   int
	refused error
}

func (r *limitedReader) readAll() ([]byte, error) {
	if r.limit.Expected <= 0 {
		return io.ReadAll(r)
	}
	all := bytes.NewBuffer(make([]byte, 0, r.limit.Expected+bytes.MinRead)) // With less it grows to find the end.
	_, err := all.ReadFrom(r)
	return all.Bytes(), err
}

func (r *limitedReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p[:min(len(p)-1, r.limit.Bytes-r.bytes)+1]) // One byte more shows the excess.
	r.bytes += n
	if r.bytes > r.limit.Bytes {
		r.refused = r.limit.TooLarge(r.limit.Bytes)
	} else {
		r.refused = r.limit.Charge(r.bytes)
	}
	return n, cmp.Or(r.refused, err)
}

// Unreadable refuses a request whose body cannot be read or decoded.
func Unreadable(err error) *Refusal {
	if _, tooLarge := errors.AsType[*memory.TooLargeError](err); tooLarge || errors.Is(err, memory.ErrBusy) {
		return RefusalFor(err)
	}
	return BadRequest("the body cannot be read: %v", err)
}

// EncodeJSON returns v as one line. It leaves <, > and & as they are: a response is no web page.
func EncodeJSON(v any) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(v)
	return text.Bytes(), err
}

// Respond sends v as JSON.
func Respond(ctx *fasthttp.RequestCtx, status int, v any) error {
	body, err := EncodeJSON(v)
	if err != nil {
		return fmt.Errorf("encode response: %w", err)
	}
	Send(ctx, status, body)
	return nil
}

// Send sends a body that is JSON already.
func Send(ctx *fasthttp.RequestCtx, status int, body []byte) {
	ctx.SetStatusCode(status)
	ctx.SetContentType("application/json")
	ctx.Response.SetBodyRaw(body)
}

// Argument returns the zero value for an absent argument. It sets wrong if parse fails.
func Argument[T any](args *fasthttp.Args, name string, parse func(string) (T, error), wrong *error) (value T) {
	if !args.Has(name) {
		return value
	}
	value, err := parse(string(args.Peek(name)))
	if err != nil {
		*wrong = fmt.Errorf("%s cannot be %.40q", name, args.Peek(name))
	}
	return value
}
