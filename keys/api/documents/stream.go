package documents

import (
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/trailer"
	"github.com/varve-db/varve/keys/document"
	"github.com/varve-db/varve/keys/document/value"
	"github.com/varve-db/varve/kv"
)

const (
	// pieceBytes is how much of a streamed answer is made at a time.
	pieceBytes = 256 << 10
	// pieceWriteMax is how long a client may take to read one piece.
	pieceWriteMax = time.Minute
)

// headerDamaged counts the damaged documents that a streamed answer left out. An answer of
// several pieces has it as a trailer.
const headerDamaged = "Varve-Damaged"

// layout is the text around the documents of a streamed answer.
type layout struct {
	contentType         string
	head, between, tail string
	write               func(dst []byte, doc value.Value) []byte
	check               func(doc []byte) error // refuses a document of which write would lose a part; may be nil
}

// results is the body of an answer, made from a cursor while the client reads it. An error
// after the first piece cuts the connection, so that no client takes a part for the whole.
type results struct {
	layout
	h        *Handler
	conn     net.Conn
	header   *fasthttp.ResponseHeader
	trailers trailer.Copy
	progress *transfer // may be nil

	mu        sync.Mutex // the handler's end closes the cursor from another goroutine
	cursor    *document.Cursor
	piece     []byte
	sent      int // of piece
	documents int64
	bytes     int64
	err       error // io.EOF once the tail is in piece
	release   func()
}

// stream answers with all documents of a cursor, and closes it.
func (c *call) stream(cursor *document.Cursor, l layout, progress *transfer) error {
	r := &results{layout: l, h: c.Handler, conn: c.http.Conn(), header: &c.http.Response.Header, progress: progress, cursor: cursor, piece: []byte(l.head)}
	r.fill(c.ctx)
	if r.err == nil && !c.Handler.enterStream() {
		r.err = kv.ErrClosed
	}
	if r.err != nil {
		r.finish()
		if r.err != io.EOF {
			return r.err
		}
		c.http.SetContentType(l.contentType)
		c.http.Response.SetBodyRaw(r.piece)
		return nil
	}
	// The answer outlives the call, and takes over what that holds.
	c.account.Settle()
	held := *c
	c.account, c.place = nil, nil
	r.mu.Lock()
	defer r.mu.Unlock()
	stop := context.AfterFunc(c.life, func() {
		r.conn.Close()
		r.abandon()
	})
	r.release = func() {
		stop()
		held.release()
		held.streams.Done()
	}
	c.http.SetContentType(l.contentType)
	c.http.SetBodyStream(r, -1)
	r.trailers = trailer.Promise(c.http)
	return r.header.AddTrailer(headerDamaged)
}

func (h *Handler) enterStream() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.life.Err() != nil {
		return false
	}
	h.streams.Add(1)
	return true
}

// Read implements io.Reader.
func (r *results) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sent == len(r.piece) && r.err == nil {
		ctx, cancel := context.WithTimeout(r.h.life, r.h.options.Timeout)
		defer cancel()
		defer r.h.options.Watch(r.conn, cancel)()
		r.piece, r.sent = r.piece[:0], 0
		if r.fill(ctx); r.err != nil && r.err != io.EOF {
			r.h.options.Logger.Warn("response truncated", "documents", r.documents, "error", r.err)
		}
		if r.err == io.EOF {
			r.piece = r.trailers.Append(r.piece)
		}
	}
	if r.sent == len(r.piece) {
		return 0, r.err
	}
	// The server's deadline is for a whole answer. On a closed connection the write fails.
	_ = r.conn.SetWriteDeadline(time.Now().Add(pieceWriteMax))
	n := copy(p, r.piece[r.sent:])
	r.sent += n
	return n, nil
}

// Close implements io.Closer.
func (r *results) Close() error {
	r.abandon()
	return nil
}

// abandon gives back what the answer holds. It may be called twice.
func (r *results) abandon() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.release != nil {
		if r.err == nil {
			r.err = io.ErrClosedPipe
		}
		r.finish()
		r.release()
		r.release = nil
	}
}

func (r *results) fill(ctx context.Context) {
	defer func() {
		if cause := recover(); cause != nil { // the server's own guard has returned
			r.err = fmt.Errorf("internal error: %v", cause)
		}
	}()
	for len(r.piece) < pieceBytes && r.err == nil {
		if r.cursor.Next(ctx) {
			if r.documents++; r.documents > 1 {
				r.piece = append(r.piece, r.between...)
			}
			r.piece = r.write(r.piece, value.Document(r.cursor.Document()))
			if r.check != nil {
				r.err = r.check(r.cursor.Document())
			}
		} else if r.err = r.cursor.Err(); r.err == nil {
			r.piece, r.err = append(r.piece, r.tail...), io.EOF
			r.header.Set(headerDamaged, strconv.Itoa(r.cursor.Damaged()))
		}
	}
	r.cursor.Pause()
	r.bytes += int64(len(r.piece))
	r.h.transfers.advance(r.progress, r.bytes, r.documents, 0)
}

func (r *results) finish() {
	r.cursor.Close()
	if r.err == io.EOF {
		r.h.transfers.end(r.progress, nil)
	} else {
		r.h.transfers.end(r.progress, r.err)
	}
}
