package ingest

import (
	"context"
	"errors"
	"fmt"

	"github.com/valyala/fasthttp"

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
	sent, err := h.packedBlock(body, snappyBlock)
	if err != nil {
		return outcome, unfit(err)
	}
	w := h.workers.Get().(*worker)
	defer h.putWorker(w)
	err = h.decodeWhole(ctx, w, sent, func(plain []byte) error {
		w.batch.Recognize(recognize())
		return undecodable(w.decoder.V2(&w.batch, plain, h.options.LabelRules), remotewrite.ErrTooLarge)
	})
	if err != nil {
		return outcome, unfit(err)
	}
	w.claim.resize(int64(max(w.batch.MemoryBytes(), w.decoder.Allowance.Used())))
	outcome.Refused = w.batch.Refused
	stored, err := store(&w.batch)
	outcome.Merge(stored)
	return outcome, err
}

// unfit marks the error of a body as ErrTooLarge or ErrUnreadable. Other errors stay as they are.
func unfit(err error) error {
	r, refused := errors.AsType[rejection](err)
	if !refused {
		return err
	}
	if r.status == fasthttp.StatusRequestEntityTooLarge {
		return fmt.Errorf("%w: %w", ErrTooLarge, err)
	}
	return fmt.Errorf("%w: %w", ErrUnreadable, err)
}
