package call

import (
	"context"
	"encoding/json"
	"time"

	"github.com/varve-db/varve/cluster/placement"
)

// Send delivers a request to a shard and returns the reply. Client.Leader and Client.To are such functions.
type Send func(ctx context.Context, shard placement.Number, r Request) ([]byte, error)

// Under returns a Send whose requests carry a version of the map.
func Under(version uint64, send Send) Send {
	return func(ctx context.Context, shard placement.Number, r Request) ([]byte, error) {
		r.Version = version
		return send(ctx, shard, r)
	}
}

// Registry takes the methods that a node serves. Server is one.
type Registry interface {
	Handle(name string, m Method)
}

// None is the question or reply of a method that has none. No bytes are sent for it, and any that arrive are ignored.
type None struct{}

// Raw is a question or reply that travels as it is. A question is valid until the handler returns.
type Raw []byte

// JSONMethod describes a method for both ends: its question is a Q and its reply an R. Both travel
// as JSON, unless they are None or Raw.
type JSONMethod[Q, R any] struct {
	Name string
	// At and Versioned are those of Method. The caller of a versioned method uses Under.
	At        Place
	Versioned bool
}

// Serve has a node answer the method.
func (m JSONMethod[Q, R]) Serve(to Registry, answer func(context.Context, Q) (R, error)) {
	to.Handle(m.Name, Method{At: m.At, Versioned: m.Versioned, Serve: func(ctx context.Context, c *Call) error {
		if m.Versioned {
			ctx = context.WithValue(ctx, versionKey{}, c.Version)
		}
		return Answer(c.Body, c.Reply, func(question Q) (R, error) { return answer(ctx, question) })
	}})
}

type versionKey struct{}

// Version returns the caller's version of the map to the handler of a versioned JSONMethod.
func Version(ctx context.Context) uint64 {
	version, _ := ctx.Value(versionKey{}).(uint64)
	return version
}

// Ask calls the method at a shard.
func (m JSONMethod[Q, R]) Ask(ctx context.Context, send Send, shard placement.Number, question Q) (reply R, err error) {
	body, err := Encode(question)
	if err != nil {
		return reply, err
	}
	return JSON[R](send(ctx, shard, Request{Method: m.Name, Body: body}))
}

// AskEach calls the method at several shards at once.
func (m JSONMethod[Q, R]) AskEach(ctx context.Context, send Send, shards []placement.Number, question Q) []Result[placement.Number, R] {
	return Each(ctx, shards, func(ctx context.Context, shard placement.Number) (R, error) { return m.Ask(ctx, send, shard, question) })
}

// AskOthers calls the method at the leaders of all serving shards but the client's own. A single node passes nil, and asks none.
func (m JSONMethod[Q, R]) AskOthers(c *Client, limit time.Duration, question Q) []Result[placement.Number, R] {
	if c == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return m.AskEach(ctx, c.Leader, c.options.Directory.Others(), question)
}

// Answer decodes a question, and sends the reply.
func Answer[Q, R any](body []byte, send func([]byte) error, answer func(Q) (R, error)) error {
	question, err := JSON[Q](body, nil)
	if err != nil {
		return err
	}
	reply, err := answer(question)
	if err != nil {
		return err
	}
	return SendJSON(send, reply)
}

// SendJSON sends the encoded value as a frame, unless that is empty.
func SendJSON(send func([]byte) error, value any) error {
	frame, err := Encode(value)
	if err != nil || len(frame) == 0 {
		return err
	}
	return send(frame)
}

// Encode returns the bytes of a question or reply.
func Encode(value any) ([]byte, error) {
	switch v := value.(type) {
	case None:
		return nil, nil
	case Raw:
		return v, nil
	}
	return json.Marshal(value)
}

// JSON decodes what Encode has returned: value, err := JSON[T](client.Leader(ctx, shard, r)).
func JSON[T any](body []byte, err error) (value T, _ error) {
	if err != nil {
		return value, err
	}
	switch v := any(&value).(type) {
	case *None:
	case *Raw:
		*v = body
	default:
		err = json.Unmarshal(body, v)
	}
	return value, err
}
