package documents

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/internal/sse"
	"github.com/varve-db/varve/keys/document"
	"github.com/varve-db/varve/keys/document/expr"
	"github.com/varve-db/varve/keys/document/extjson"
	"github.com/varve-db/varve/keys/document/match"
	"github.com/varve-db/varve/keys/document/value"
)

const (
	eventsAtOnce = 256
	eventWait    = 10 * time.Second
)

// watch prefers Last-Event-ID to after: a browser that reconnects repeats its first address.
func (c *call) watch() error {
	p := c.parameters(value.Missing)
	options := document.WatchOptions{
		After: cmp.Or(string(c.http.Request.Header.Peek("Last-Event-ID")), p.text("after")), StartAfter: true, Lookup: p.flag("lookup"),
	}
	ended := c.ctx.Err // of the request, and then of the stream
	filter, err := match.CompileIn(p.document("filter"), expr.Scope{Now: c.options.Now(), Interrupted: func() error { return ended() }})
	if err = cmp.Or(p.err, err); err != nil {
		return err
	}
	changes, err := c.store.Watch(c.ctx, c.name, options)
	if err != nil {
		return err
	}
	return c.options.Streams.Serve(c.http, func(ctx context.Context, out *sse.Stream) error {
		ended = ctx.Err
		err := follow(ctx, changes, filter, out)
		if value.AsError(err) == nil {
			return err
		}
		return errors.Join(out.Send(sse.Event{Name: "error", Data: bytes.TrimSpace(toRefusal(err).JSON())}), out.Flush())
	})
}

// follow also sends positions without an event, so that a client can resume behind what it was not shown.
func follow(ctx context.Context, changes *document.Stream, filter *match.Filter, out *sse.Stream) error {
	for told := ""; ; {
		if token := changes.Token(); token != told {
			if err := out.Send(sse.Event{ID: token}); err != nil {
				return err
			}
			told = token
		}
		if err := out.Flush(); err != nil {
			return err
		}
		events, err := changes.Next(ctx, eventsAtOnce, eventWait)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		for _, e := range events {
			doc := eventDocument(e)
			ok, err := filter.Match(doc.Data)
			if ok || e.ID.Type == 0 { // the end of the collection concerns every watcher
				told, err = e.Token, out.Send(sse.Event{ID: e.Token, Data: extjson.Append(nil, doc)})
			}
			if err != nil {
				return err
			}
		}
	}
}

func eventDocument(e document.Event) value.Value {
	var b value.Builder
	b.Add("op", value.String(e.Operation))
	b.Add("time", value.Date(e.Time.UnixMilli()))
	b.Add("_id", value.FromRaw(e.ID))
	if e.ID.Type != 0 && e.Operation != "delete" {
		b.Add("etag", value.String(api.VersionTag(e.Version)))
	}
	b.Add("document", value.Value(documentJSON(e.Document)))
	if e.Operation == "update" {
		var removed value.Builder
		for _, path := range e.Removed {
			removed.Push(value.String(path))
		}
		b.Add("updated", value.Value(documentJSON(e.Updated)))
		b.Add("removed", removed.Array())
	}
	if e.To != "" {
		b.Add("to", value.String(e.To))
	}
	return b.Document()
}
