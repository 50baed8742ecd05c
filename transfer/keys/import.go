package keys

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/intake"
)

// A batch is sent once it reaches one of these. A longer line goes alone.
const (
	batchLinesMax = 1000
	batchBytesMax = 1 << 20
)

// untyped is the content type of a value that has none.
const untyped = "application/octet-stream"

// Import stores JSON lines, or one JSON array, in a keyspace. A bad line costs that line. All fields but TTL
// have to be set.
type Import struct {
	Client *Client
	Now    func() time.Time
	// TTL is the lifetime of lines that name none: a duration or Never. If it is empty, the
	// keyspace's policy decides.
	TTL string
	// Refused gets each line that was not stored.
	Refused func(line int, why error)
	// Progress is called after each request.
	Progress func(Counts)

	target treatment
	counts Counts
	batch  []*line
	names  map[string]bool // of the batch
	bytes  int
	first  int // line of the batch that is being sent, whose collections go ahead
}

// Counts says what became of the lines.
type Counts struct {
	Stored, Expired, Refused int
	// Of the stored keys, Defaulted named no lifetime and got DefaultTTL of the keyspace's policy.
	Defaulted  int
	DefaultTTL string
	// Untyped keys were stored without their content type, which the keyspace does not keep.
	Untyped int
}

// Run reads from to its end. Later lines replace earlier ones with the same key.
func (i *Import) Run(ctx context.Context, from io.Reader) (Counts, error) {
	text, err := new(intake.Opener).Open(from)
	if err != nil {
		return i.counts, err
	}
	defer text.Close()
	if i.target, err = i.Client.treatment(ctx); forbidden(err) {
		i.target = treatment{keepsTypes: true, unknown: true}
	} else if err != nil {
		return i.counts, err
	}
	i.counts.DefaultTTL = i.target.ttl
	lines := &lineReader{text: bufio.NewReaderSize(text, 64<<10)}
	lines.enterArray()
	for err == nil {
		var l *line
		if l, err = lines.next(); err == nil {
			err = i.add(ctx, l, lines)
		} else if flushed := i.flush(ctx); flushed != nil || errors.Is(err, io.EOF) {
			return i.counts, flushed
		}
	}
	return i.counts, err
}

func (i *Import) add(ctx context.Context, l *line, lines *lineReader) error {
	if l.fault == nil && l.Part64 != nil {
		l.fault = errors.New("it is a part of no value")
	}
	live := l.fault == nil && i.setLifetime(l)
	if l.fault != nil {
		i.refuse(l, l.fault)
		return nil
	}
	alone := l.Size > 0 || l.bytes > batchBytesMax
	if alone || i.names[l.Name()] || len(i.batch) >= batchLinesMax || i.bytes >= batchBytesMax {
		if err := i.flush(ctx); err != nil {
			return err
		}
	}
	parts := &partReader{lines: lines, left: l.Size}
	switch {
	case !live:
		i.counts.Expired++
		_, _ = io.Copy(io.Discard, parts) // the next line tells of a failure
		return nil
	case l.Size > 0:
		return i.putLarge(ctx, l, parts)
	case alone && l.types() == 0:
		return i.put(ctx, l)
	}
	if i.names == nil {
		i.names = map[string]bool{}
	}
	i.batch, i.names[l.Name()], i.bytes = append(i.batch, l), true, i.bytes+l.bytes
	return nil
}

// setLifetime turns an expiry into a ttl, and reports whether the key still lives.
func (i *Import) setLifetime(l *line) bool {
	if l.Expires == "" {
		l.TTL = cmp.Or(l.TTL, i.TTL)
		if l.TTL == Never && i.target.ttl == "" && !i.target.unknown {
			l.TTL = "" // it means the same, also to a server that does not know Never
		}
		return true
	}
	at, err := l.expiry()
	if err != nil {
		l.fault = fmt.Errorf("expires is %.40q: write it as 2030-01-02T15:04:05Z", l.Expires)
	}
	left := at.Sub(i.Now()).Milliseconds()
	l.TTL = fmt.Sprintf("%dms", left)
	return left > 0
}

func (i *Import) flush(ctx context.Context) error {
	batch := i.batch
	if len(batch) == 0 {
		return nil
	}
	i.first = batch[0].number
	defer func() { i.first = 0 }()
	i.batch, i.names, i.bytes = nil, nil, 0
	collections := slices.DeleteFunc(slices.Clone(batch), func(l *line) bool { return l.types() == 0 })
	for some := range slices.Chunk(collections, collectionsMax) {
		if err := i.sendCollections(ctx, some); err != nil {
			return err
		}
	}
	return i.send(ctx, slices.DeleteFunc(batch, func(l *line) bool { return l.types() > 0 }))
}

// send halves a batch that the server refuses, down to the lines that it refuses.
func (i *Import) send(ctx context.Context, batch []*line) error {
	if len(batch) <= 1 {
		for _, l := range batch {
			return i.put(ctx, l)
		}
		return nil
	}
	type operation struct {
		Op string `json:"op"`
		Row
		TTL string `json:"ttl,omitempty"`
	}
	operations := make([]operation, len(batch))
	for n, l := range batch {
		operations[n] = operation{"put", l.Row, l.TTL}
		operations[n].ETag, operations[n].Expires, operations[n].Size = "", "", 0
	}
	body, err := json.Marshal(map[string]any{"operations": operations})
	if err != nil {
		return err
	}
	var answer struct{ Results []struct{} }
	err = i.Client.retry(ctx, func() error {
		return i.Client.Call(ctx, http.MethodPost, "/kv/v1/"+url.PathEscape(i.Client.Space), bytes.NewReader(body), &answer)
	})
	if err == nil && len(answer.Results) != len(batch) {
		err = connect.ErrForeign
	}
	if !BlamesContent(err) {
		return i.account(batch, err)
	}
	if err := i.send(ctx, batch[:len(batch)/2]); err != nil {
		return err
	}
	return i.send(ctx, batch[len(batch)/2:])
}

func (i *Import) put(ctx context.Context, l *line) error {
	if strings.ContainsFunc(l.ContentType+l.TTL, func(r rune) bool { return r < ' ' || r == 0x7f }) {
		i.refuse(l, errors.New("content_type or ttl has a control character"))
		return nil
	}
	value := l.Value64
	if l.Value != nil {
		value = []byte(*l.Value)
	}
	return i.account([]*line{l}, i.Client.retry(ctx, func() error {
		_, err := i.Client.Put(ctx, l.Name(), bytes.NewReader(value), int64(len(value)), Put{TTL: l.TTL, ContentType: l.ContentType})
		return err
	}))
}

// putLarge copies the parts through a pipe, so that only this goroutine reads the lines.
func (i *Import) putLarge(ctx context.Context, l *line, parts *partReader) error {
	body, pipe := io.Pipe()
	sent := make(chan error, 1)
	go func() {
		_, err := i.Client.Put(ctx, l.Name(), body, l.Size, Put{TTL: l.TTL, ContentType: l.ContentType})
		body.CloseWithError(err)
		sent <- err
	}()
	_, err := io.Copy(pipe, parts)
	pipe.CloseWithError(err)
	if err = <-sent; err != nil && ctx.Err() == nil {
		_, _ = io.Copy(io.Discard, parts) // parts keeps its fault
	}
	if parts.fault != nil {
		i.refuse(l, parts.fault)
		return nil
	}
	return i.account([]*line{l}, err)
}

// account counts a request, and returns the error that ends the import.
func (i *Import) account(batch []*line, err error) error {
	switch {
	case BlamesContent(err):
		i.refuse(batch[0], err)
	case err != nil:
		return fmt.Errorf("store from line %d on: %w", cmp.Or(i.first, batch[0].number), err)
	default:
		i.countStored(batch)
	}
	i.Progress(i.counts)
	return nil
}

func (i *Import) countStored(batch []*line) {
	i.counts.Stored += len(batch)
	for _, l := range batch {
		if l.TTL == "" && i.target.ttl != "" {
			i.counts.Defaulted++
		}
		if l.ContentType != "" && l.ContentType != untyped && !i.target.keepsTypes {
			i.counts.Untyped++
		}
	}
}

func (i *Import) refuse(l *line, why error) {
	i.counts.Refused++
	i.Refused(l.number, why)
}

// BlamesContent reports whether the server has refused a request for what it holds.
func BlamesContent(err error) bool {
	r, ok := errors.AsType[*Refusal](err)
	return ok && slices.Contains([]int{http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusRequestHeaderFieldsTooLarge}, r.Status)
}
