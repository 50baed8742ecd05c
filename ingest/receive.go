package ingest

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/series"
)

// ErrTooLarge means that Receive takes a request only in smaller parts.
var ErrTooLarge = errors.New("the request is too large")

// Receive decodes a request of remote write 2.0 in snappy that has come by another way than a door, and
// passes it to store. The request counts among the bytes in flight. The outcome has what the decoder refused.
func (h *Handler) Receive(
	ctx context.Context, body []byte, recognize func() series.Known, store func(*series.Batch) (series.Outcome, error),
) (outcome series.Outcome, err error) {
	size, err := decodedBytes(body, snappyBlock, math.MaxInt)
	if size > h.options.DecodedBytesMax {
		err = remotewrite.ErrTooLarge
	}
	if err != nil {
		return outcome, unfit(err)
	}
	taken, err := h.decoded.pass(ctx, int64(size))
	if err != nil {
		return outcome, err
	}
	defer func() { h.decoded.leave(taken) }()
	plain := h.buffers.Get().(*[]byte)
	defer h.putBuffer(plain)
	if *plain, err = h.unpack.decompress(*plain, body, snappyBlock, size); err != nil {
		return outcome, unfit(err)
	}
	w := h.workers.Get().(*worker)
	defer h.putWorker(w)
	w.batch.Recognize(recognize())
	if err := w.decoder.V2(&w.batch, *plain, h.options.LabelRules); err != nil {
		return outcome, unfit(err)
	}
	taken = h.decoded.resize(taken, int64(size+w.batch.MemoryBytes()))
	outcome.Refused = w.batch.Refused
	stored, err := store(&w.batch)
	outcome.Merge(stored)
	return outcome, err
}

// unfit marks the error of a body as ErrTooLarge or ErrUnreadable.
func unfit(err error) error {
	if errors.Is(err, remotewrite.ErrTooLarge) {
		return fmt.Errorf("%w: %w", ErrTooLarge, err)
	}
	return fmt.Errorf("%w: %w", ErrUnreadable, err)
}
