package topics

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/sse"
	"github.com/varve-db/varve/model/pubsub"
)

// relay has the leader answer a read, and reports false if this node leads. The leader learns
// at once when the client leaves or this node stops.
func (h *Handler) relay(r *request) (relayed bool, err error) {
	ctx, cancel := context.WithCancel(h.life)
	stop := h.options.Watch(r.Conn(), cancel)
	response, err := h.options.Relay(ctx, r.RequestCtx)
	if stop(); response == nil {
		cancel()
		if err != nil {
			return true, fmt.Errorf("%w: %w", pubsub.ErrUnavailable, err)
		}
		return false, nil
	}
	body := relayedBody{response.Body, cancel}
	if response.Header.Get(fasthttp.HeaderContentType) != eventStream || r.IsHead() {
		r.SetStatusCode(response.StatusCode)
		r.SetContentType(response.Header.Get(fasthttp.HeaderContentType))
		if after := response.Header.Get(fasthttp.HeaderRetryAfter); after != "" {
			r.Response.Header.Set(fasthttp.HeaderRetryAfter, after)
		}
		r.Response.SetBodyStream(body, int(response.ContentLength))
		return true, nil
	}
	err = h.serveEvents(r, func(ctx context.Context, out *sse.Stream) error {
		defer func() { _ = body.Close() }() // the stream ends either way
		defer context.AfterFunc(ctx, cancel)()
		return copyEvents(out, body)
	})
	if err != nil {
		_ = body.Close() // nothing was read
	}
	return true, err
}

// relayedBody ends the request to the leader when it is closed.
type relayedBody struct {
	io.ReadCloser
	cancel context.CancelFunc
}

// Close implements io.Closer.
func (b relayedBody) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}

// copyEvents sends on the whole events of a stream that this package wrote.
func copyEvents(out *sse.Stream, from io.Reader) error {
	lines := bufio.NewReader(from)
	for event := (sse.Event{}); ; {
		if lines.Buffered() == 0 {
			if err := out.Flush(); err != nil {
				return err
			}
		}
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return fmt.Errorf("the leader has ended the stream: %w", err)
		}
		switch field, value, _ := bytes.Cut(line[:len(line)-1], []byte(": ")); string(field) {
		case "id":
			event.ID = string(value)
		case "event":
			event.Name = string(value)
		case "data":
			event.Data = value
		case "":
			if event.ID != "" || event.Data != nil {
				err = out.Send(event)
			}
			if err != nil || event.Name == "error" {
				return cmp.Or(err, out.Flush())
			}
			event = sse.Event{}
		}
	}
}
