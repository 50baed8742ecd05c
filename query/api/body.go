package api

import (
	"io"
	"strconv"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/digitzip"
)

const (
	// gzipBytesMin is the size from which compressing an answer pays.
	gzipBytesMin = 1 << 10
	// wholeBytesMax is the size up to which an answer is built before it is
	// sent, with its length; a longer one is sent as it is built, in chunks.
	wholeBytesMax = 1 << 20
	// keptBytesMax is the size of the largest buffer that is kept for reuse.
	keptBytesMax = 4 << 20
)

// A source produces a body in blocks: next appends one to dst and reports whether
// it was the last.
type source interface {
	next(dst []byte) (out []byte, done bool, err error)
}

// buffers and compressors are shared by the answers of an API.
type buffers struct {
	bytes       sync.Pool // *[]byte
	compressors sync.Pool // *gzip.Writer
}

func (b *buffers) take() *[]byte {
	if buffer, ok := b.bytes.Get().(*[]byte); ok {
		return buffer
	}
	buffer := make([]byte, 0, 2*blockBytes)
	return &buffer
}

func (b *buffers) give(buffer *[]byte) {
	if cap(*buffer) <= keptBytesMax {
		*buffer = (*buffer)[:0]
		b.bytes.Put(buffer)
	}
}

func (b *buffers) compressor(to io.Writer) *gzip.Writer {
	if w, ok := b.compressors.Get().(*gzip.Writer); ok {
		w.Reset(to)
		return w
	}
	w, _ := gzip.NewWriterLevel(to, gzip.BestSpeed) // the level is valid, so there is no error
	return w
}

// mostlyDigits reports whether at least half of plain is digits, as in the points of a graph. It
// looks at some places of plain, which has at least gzipBytesMin bytes.
func mostlyDigits(plain []byte) bool {
	const places, each = 16, 16
	digits := 0
	for place := range places {
		for _, c := range plain[place*(len(plain)/places):][:each] {
			if c-'0' < 10 {
				digits++
			}
		}
	}
	return 2*digits >= places*each
}

// packing says how a body is compressed.
type packing int

const (
	packNothing packing = iota
	packFast            // for a client that waits
	packSmall           // for one that keeps it
)

// send makes from the body of the response. An error is one before the first
// byte: nothing is sent then, and finish was not called. Otherwise finish is
// called once the body has been written or given up.
func (b *buffers) send(rc *fasthttp.RequestCtx, from source, how packing, finish func()) error {
	buffer := b.take()
	done := false
	for !done && len(*buffer) <= wholeBytesMax {
		var err error
		if *buffer, done, err = from.next(*buffer); err != nil {
			b.give(buffer)
			return err
		}
	}
	s := &stream{shared: b, block: buffer, finish: finish}
	if !done {
		s.from = from
	}
	size := -1
	if how != packNothing && len(*buffer) >= gzipBytesMin {
		rc.Response.Header.Set("Content-Encoding", "gzip")
		s.compress(how)
	}
	if done {
		size = len(*s.block)
	}
	rc.Response.SetBodyStream(s, size)
	return nil
}

// stream is a body on its way to the client.
type stream struct {
	shared *buffers
	block  *[]byte // what is to be sent next
	sent   int     // how much of it Read has handed out
	from   source  // what comes after it, nil when nothing does
	plain  *[]byte // what was not compressed yet; nil if the body is not compressed
	// One of these compresses: digits if zip is nil.
	zip    *gzip.Writer
	digits digitzip.Stream
	finish func()
}

// compress makes the rest of s be compressed, from the block at hand on.
func (s *stream) compress(how packing) {
	s.plain, s.block = s.block, s.shared.take()
	if how == packFast && mostlyDigits(*s.plain) {
		*s.block, s.digits = digitzip.Begin(*s.block)
	} else {
		s.zip = s.shared.compressor((*appender)(s.block))
	}
	s.deflate()
}

// deflate moves what is plain to the block.
func (s *stream) deflate() {
	if s.zip == nil {
		*s.block = s.digits.Append(*s.block, *s.plain)
		if s.from == nil {
			*s.block = s.digits.End(*s.block)
		}
		return
	}
	_, _ = s.zip.Write(*s.plain) // into memory: it cannot fail
	if s.from == nil {
		_ = s.zip.Close()
	}
}

// more fills the block anew; it is io.EOF when there is nothing left.
func (s *stream) more() error {
	*s.block, s.sent = (*s.block)[:0], 0
	for s.from != nil && len(*s.block) == 0 {
		into := s.block
		if s.plain != nil {
			into = s.plain
			*into = (*into)[:0]
		}
		out, done, err := s.from.next(*into)
		if err != nil {
			return err
		}
		*into = out
		if done {
			s.from = nil
		}
		if s.plain != nil {
			s.deflate()
		}
	}
	if len(*s.block) == 0 {
		return io.EOF
	}
	return nil
}

// SupportsBodyWriteTo tells fasthttp that WriteTo does what reading does.
func (s *stream) SupportsBodyWriteTo() bool { return true }

// WriteTo implements io.WriterTo. An error ends the connection before the body's
// end, so that a client does not take a part for the whole.
func (s *stream) WriteTo(w io.Writer) (int64, error) {
	var total int64
	for {
		if rest := (*s.block)[s.sent:]; len(rest) > 0 {
			n, err := w.Write(rest)
			total += int64(n)
			if err != nil {
				return total, err
			}
		}
		if err := s.more(); err == io.EOF {
			return total, nil
		} else if err != nil {
			return total, err
		}
	}
}

// Read implements io.Reader.
func (s *stream) Read(p []byte) (int, error) {
	if s.sent == len(*s.block) {
		if err := s.more(); err != nil {
			return 0, err
		}
	}
	n := copy(p, (*s.block)[s.sent:])
	s.sent += n
	return n, nil
}

// Close gives back what the body holds.
func (s *stream) Close() error {
	if s.finish == nil {
		return nil
	}
	s.finish()
	s.finish, s.from = nil, nil
	if s.zip != nil {
		s.zip.Reset(io.Discard)
		s.shared.compressors.Put(s.zip)
	}
	if s.plain != nil {
		s.shared.give(s.plain)
	}
	s.shared.give(s.block)
	s.block, s.zip = new([]byte), nil
	s.plain = nil
	return nil
}

// appender is a buffer that is written to.
type appender []byte

func (a *appender) Write(p []byte) (int, error) {
	*a = append(*a, p...)
	return len(p), nil
}

// acceptsGzip reads an Accept-Encoding header.
func acceptsGzip(header string) bool {
	for header != "" {
		var one string
		one, header, _ = strings.Cut(header, ",")
		name, rest, _ := strings.Cut(one, ";")
		if !strings.EqualFold(strings.TrimSpace(name), "gzip") {
			continue
		}
		key, quality, _ := strings.Cut(strings.TrimSpace(rest), "=")
		if strings.TrimSpace(key) != "q" {
			return true
		}
		q, err := strconv.ParseFloat(strings.TrimSpace(quality), 64)
		return err == nil && q > 0
	}
	return false
}
