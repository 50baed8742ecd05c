package trailer

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/textproto"
)

const (
	bufferBytes     = 32 << 10
	sectionBytesMax = 1 << 20
)

// ErrDropped means that nobody can tell whether a response is complete.
var ErrDropped = errors.New("cannot tell whether the result is complete: the server reports that in HTTP trailers, " +
	"and none came through the proxy; connect without the proxy")

// Ask has a request ask for the trailers in the body. Its response has to go through Receive.
func Ask(request http.Header) { request.Set(Header, rand.Text()) }

// Receive takes the copy of the trailers out of the body. They are in reply.Trailer once the body has been read.
// A body without its promised copy ends with io.ErrUnexpectedEOF, even if a proxy has hidden that it was cut.
func Receive(reply *http.Response) {
	if boundary := reply.Header.Get(Header); validBoundary(boundary) {
		reply.Body = &body{Closer: reply.Body, in: bufio.NewReaderSize(reply.Body, bufferBytes), boundary: []byte(boundary), reply: reply}
	}
}

// Absent reports whether a response, whose body was read, has announced trailers and has brought neither one nor their copy.
func Absent(reply *http.Response) bool {
	if validBoundary(reply.Header.Get(Header)) {
		return false
	}
	for _, values := range reply.Trailer {
		if len(values) > 0 {
			return false
		}
	}
	// net/http leaves the announcement among the headers unless the body comes in chunks.
	return len(reply.Trailer) > 0 || reply.Header.Get("Trailer") != ""
}

// body gives out what comes before the boundary.
type body struct {
	io.Closer
	in       *bufio.Reader
	boundary []byte
	reply    *http.Response

	data int // how many of the buffered bytes are known to come before the boundary
	err  error
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	if b.data == 0 && b.err == nil {
		b.data, b.err = b.scan()
	}
	if b.err != nil {
		return 0, b.err
	}
	n, err := b.in.Read(p[:min(len(p), b.data)])
	b.data -= n
	return n, err
}

// scan returns how many buffered bytes are data. At the boundary it reads the trailers, and returns io.EOF.
func (b *body) scan() (int, error) {
	if _, err := b.in.Peek(len(b.boundary)); err != nil {
		return 0, unexpected(err)
	}
	buffered, _ := b.in.Peek(b.in.Buffered()) // These bytes are there.
	switch at := bytes.Index(buffered, b.boundary); {
	case at < 0: // The boundary may begin in the last bytes.
		return len(buffered) - len(b.boundary) + 1, nil
	case at > 0:
		return at, nil
	}
	if err := b.readTrailers(); err != nil {
		return 0, fmt.Errorf("read the end of the response: %w", unexpected(err))
	}
	return 0, io.EOF
}

func (b *body) readTrailers() error {
	rest, err := io.ReadAll(io.LimitReader(b.in, sectionBytesMax))
	if err != nil {
		return err
	}
	section := bufio.NewReader(bytes.NewReader(rest[len(b.boundary):]))
	fields, err := textproto.NewReader(section).ReadMIMEHeader()
	b.reply.Trailer = http.Header(fields)
	return err
}

// unexpected keeps a caller from taking an early end for the regular one.
func unexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
