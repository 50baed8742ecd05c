package call

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/varve-db/varve/cluster/placement"
)

// drainMax is how long a cancelled call may take to end before its connection is given up.
const drainMax = time.Second

// Stream is a call under way. It has to be closed.
type Stream struct {
	client  *Client
	address string
	link    *link
	unwatch func() bool  // of the caller's context, whose end cuts the connection
	cause   func() error // why that context has ended, or nil
	closed  func()       // nil, or ends that context

	pending bool  // Receive has not returned the first frame yet
	ended   bool  // the last frame was read, so the connection is free
	err     error // io.EOF after a complete call
}

// begin sends the request and waits for the first frame.
func (s *Stream) begin(ctx context.Context, shard placement.Number, r Request) error {
	s.unwatch = context.AfterFunc(ctx, s.link.abort)
	s.cause = func() error { return context.Cause(ctx) }
	head := binary.BigEndian.AppendUint64(make([]byte, 0, 64), r.Version)
	head = binary.BigEndian.AppendUint16(head, uint16(shard))
	head = append(append(head, byte(len(r.Method))), r.Method...)
	s.client.metrics.count(r.Method, len(r.Body))
	if s.fail(s.link.send(kindRequest, head, r.Body)) == nil {
		s.pending = s.read() == nil
	}
	if errors.Is(s.err, io.EOF) {
		return nil
	}
	return s.err
}

// Receive returns the next frame, which is valid until the next Receive or Close. It returns io.EOF
// once the handler has completed the call.
func (s *Stream) Receive() ([]byte, error) {
	if !s.pending && (s.err != nil || s.read() != nil) {
		return nil, s.err
	}
	s.pending = false
	return s.link.buffer, nil
}

// Send sends a frame to the handler, which has to expect it.
func (s *Stream) Send(frame []byte) error {
	if s.err != nil {
		return s.err
	}
	s.client.metrics.sent.Add(float64(len(frame)))
	return s.fail(s.link.send(kindData, frame, nil))
}

// read takes the next frame, and returns nil if it has data.
func (s *Stream) read() error {
	kind, size, err := s.link.readHead()
	if err == nil {
		s.link.buffer, err = s.link.readBody(s.link.buffer, size)
	}
	s.client.metrics.received.Add(float64(size))
	switch {
	case err != nil:
		return s.fail(err)
	case kind == kindData:
		return nil
	case kind == kindComplete:
		s.ended = true
		s.err = io.EOF
	case kind == kindError:
		s.ended = true
		s.err = s.refusal(s.link.buffer)
	default:
		s.err = fmt.Errorf("%w: a frame of kind %d", ErrBroken, kind)
	}
	return s.err
}

func (s *Stream) fail(err error) error {
	if err != nil && s.cause() != nil {
		err = fmt.Errorf("%w: %w", ErrBroken, s.cause())
	}
	s.err = err
	return err
}

// refusal returns the handler's error, and takes the hints that come with it.
func (s *Stream) refusal(body []byte) error {
	var f failure
	if err := json.Unmarshal(body, &f); err != nil {
		return broken(err)
	}
	f.leader = f.Leader
	if f.Map != nil && s.client.options.Directory != nil {
		m, err := placement.Decode(f.Map)
		if err != nil {
			return err
		}
		s.client.options.Directory.Hear(m)
	}
	return &f.Error
}

// Close ends the call, and cancels the handler if it still runs. It does not wait for that.
func (s *Stream) Close() {
	l := s.link
	if l == nil {
		return
	}
	s.link = nil
	switch cut := !s.unwatch(); {
	case !cut && s.ended:
		s.client.keep(s.address, l)
	case cut || s.err != nil || !s.client.background(func() { s.drain(l) }):
		l.abort()
	}
	if s.closed != nil {
		s.closed()
	}
	s.pending = false
	s.err = fmt.Errorf("%w: the call was closed", ErrBroken)
}

// drain cancels the handler and reads up to the last frame, so that the connection can be used again.
func (s *Stream) drain(l *link) {
	_ = l.SetDeadline(time.Now().Add(drainMax))
	for err := l.send(kindCancel, nil, nil); err == nil; {
		var kind byte
		var size int
		if kind, size, err = l.readHead(); err == nil {
			_, err = l.in.Discard(size)
		}
		if err == nil && kind != kindData && l.SetDeadline(time.Time{}) == nil {
			s.client.keep(s.address, l)
			return
		}
	}
	l.abort()
}
