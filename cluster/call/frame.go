package call

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"

	"github.com/varve-db/varve/cluster/lead"
)

// Protocol is that of calls on the cluster port.
const Protocol = "varve-shard/1"

// FrameBytesMax bounds the body of a request and of a frame.
const FrameBytesMax = 256 << 20

const (
	headBytes   = 5
	bufferBytes = 32 << 10
	// keptBytesMax bounds the buffer that an idle connection keeps.
	keptBytesMax = 1 << 20
)

const (
	kindRequest byte = iota + 1
	kindData
	kindCancel
	kindComplete
	kindError
)

// Error is a handler's error as the caller gets it. Two are the same for errors.Is if their codes are.
type Error struct {
	Code string `json:"code"`
	// Reason narrows a code that older nodes have to recognize.
	Reason string `json:"reason,omitempty"`
	Text   string `json:"text"`

	leader string // whom the node takes for its leader, after ErrNotLeader
}

// Error implements error.
func (e *Error) Error() string { return e.Text }

// Is reports whether target is an Error with the same code.
func (e *Error) Is(target error) bool {
	other, ok := target.(*Error)
	return ok && e.Code != "" && other.Code == e.Code
}

// What callers branch on. A handler may wrap these, or errors with codes of its own.
var (
	// ErrOtherMap means that the shard serves another version of the map. The directory has heard it.
	ErrOtherMap error = &Error{Code: "other-map", Text: "the map of shards has changed"}
	// ErrNotLeader means that the node does not lead its shard. Client.Leader tries another.
	ErrNotLeader error = &Error{Code: "not-leader", Text: "the node does not lead its shard"}
	// ErrUnavailable means that the node cannot serve the call now, while another replica may.
	ErrUnavailable error = &Error{Code: "unavailable", Text: "the node cannot serve the call now"}
	// ErrBroken means that the connection failed. The call may have been carried out.
	ErrBroken = errors.New("the connection to the node failed")
	// ErrUnsent comes with ErrBroken if no connection could be opened. The last try has sent nothing.
	ErrUnsent = errors.New("nothing was sent")

	errBehind = &Error{Code: "behind", Text: "the shard has not logged the caller's map"}
)

const reasonUnserved = "unserved"

// Unserved returns the error of a node that does not know a method or a route. It has the code of kind.
func Unserved(kind error, who, name string) error {
	e := &Error{Reason: reasonUnserved, Text: fmt.Sprintf("%s: %s does not serve %q", kind, who, name)}
	if coded, ok := errors.AsType[*Error](kind); ok {
		e.Code = coded.Code
	}
	return e
}

// IsUnserved reports whether an error comes from Unserved.
func IsUnserved(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Reason == reasonUnserved
}

// unsent adds ErrUnsent to an error, and leaves its text alone.
type unsent struct{ error }

// Unwrap returns both errors.
func (u unsent) Unwrap() []error { return []error{u.error, ErrUnsent} }

// failure is the body of an error frame.
type failure struct {
	Error
	Leader string          `json:"leader,omitempty"` // the address of the node that leads instead
	Map    json.RawMessage `json:"map,omitempty"`
}

// link is a connection with its buffers.
type link struct {
	net.Conn
	in     *bufio.Reader
	out    *bufio.Writer
	buffer []byte // of the frame that was read last
}

func newLink(conn net.Conn) *link {
	return &link{Conn: conn, in: bufio.NewReaderSize(conn, bufferBytes), out: bufio.NewWriterSize(conn, bufferBytes)}
}

// write buffers a frame whose body is head and rest.
func (l *link) write(kind byte, head, rest []byte) error {
	size := len(head) + len(rest)
	if size > FrameBytesMax {
		return fmt.Errorf("a frame of %d bytes is above the limit of %d", size, FrameBytesMax)
	}
	start := append(binary.BigEndian.AppendUint32(l.out.AvailableBuffer(), uint32(size)), kind)
	for _, part := range [...][]byte{start, head, rest} {
		if _, err := l.out.Write(part); err != nil {
			return fmt.Errorf("%w: %w", ErrBroken, err)
		}
	}
	return nil
}

// send writes a frame and all that is buffered.
func (l *link) send(kind byte, head, rest []byte) error {
	if err := l.write(kind, head, rest); err != nil {
		return err
	}
	if err := l.out.Flush(); err != nil {
		return fmt.Errorf("%w: %w", ErrBroken, err)
	}
	return nil
}

// readHead returns the kind and the size of the next frame.
func (l *link) readHead() (kind byte, size int, err error) {
	head, err := l.in.Peek(headBytes)
	if err != nil {
		return 0, 0, broken(err)
	}
	kind = head[headBytes-1]
	length := binary.BigEndian.Uint32(head)
	if length > FrameBytesMax || kind < kindRequest || kind > kindError {
		return 0, 0, fmt.Errorf("%w: a frame of kind %d with %d bytes", ErrBroken, kind, length)
	}
	_, err = l.in.Discard(headBytes)
	return kind, int(length), err
}

// readBody reads size bytes into buffer, which grows as they arrive.
func (l *link) readBody(buffer []byte, size int) ([]byte, error) {
	buffer = buffer[:0]
	for len(buffer) < size {
		step := min(size-len(buffer), max(len(buffer), keptBytesMax))
		buffer = slices.Grow(buffer, step)[:len(buffer)+step]
		if _, err := io.ReadFull(l.in, buffer[len(buffer)-step:]); err != nil {
			return nil, broken(err)
		}
	}
	return buffer, nil
}

// broken does not wrap err, since io.EOF is the end of a complete stream.
func broken(err error) error { return fmt.Errorf("%w: %s", ErrBroken, err.Error()) }

// shrink frees a large buffer.
func (l *link) shrink() {
	if cap(l.buffer) > keptBytesMax {
		l.buffer = nil
	}
}

// abort closes the connection without the farewell of TLS, which may wait for a dead peer.
func (l *link) abort() {
	lead.Abort(l.Conn)
}
