package ingest

import "context"

// With shards a node sends parts of its requests to other nodes, and holds their memory while it
// waits. The parts that it receives therefore pass a gate of their own. Whoever is past that gate waits
// for no other node's gate, so two nodes cannot block each other.

// HoldParts counts n bytes of parts that this node sends, until release is called. It does not wait:
// the next requests do.
func (h *Handler) HoldParts(n int64) (release func()) {
	h.decoded.resize(0, n)
	return func() { h.decoded.leave(n) }
}

// AdmitPart waits until there are n bytes for a part that this node has received.
func (h *Handler) AdmitPart(ctx context.Context, n int64) (release func(), err error) {
	if n, err = h.parts.pass(ctx, n); err != nil {
		return nil, err
	}
	return func() { h.parts.leave(n) }, nil
}
