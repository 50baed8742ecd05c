package tsdb

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/read"
)

// rowRemover removes the rows of generations.
type rowRemover struct {
	store     Store
	log       *slog.Logger
	times     *block.TimesCache
	facts     *block.Facts
	summaries read.Summaries
	// sealsWanted is above 0 while somebody waits for a seal.
	sealsWanted *atomic.Int64
	// grouped has the IDs of the small inputs of group seals, until their rows are removed.
	grouped sync.Map
	// tail is the log, whose rows dropLog removes.
	tail logTail
}

// Remove implements remover.
func (r *rowRemover) Remove(g block.Generation) {
	r.times.Forget(g.ID)
	r.facts.ForgetOf(g.ID)
	r.summaries.ForgetOf(g.ID)
	if err := r.excise(context.Background(), g); err != nil {
		// The rows are unreadable already; the next start removes them.
		r.log.Warn("dropped generation not removed yet", "generation", g.ID.String(), "error", err)
	}
}

// excise takes the rows of a generation out of the store that its summaries,
// which are deleted already, made readable. It leaves out the summaries: they may
// still be in memory, and excising what is in memory has the store write out all
// that is, far more than there is to remove, with the log among it. Their deletion
// removes them from disk in time. Whoever asks for a seal wants the space back,
// that of the log too: then all is excised.
func (r *rowRemover) excise(ctx context.Context, g block.Generation) error {
	from, upper := g.ID.Span()
	if _, small := r.grouped.LoadAndDelete(g.ID); small { // an excise would split a shared table, and free nothing
		var batch kv.Batch
		batch.DeleteRange(from, upper)
		return r.store.Apply(&batch, kv.NoSync)
	}
	if r.sealsWanted.Load() > 0 || g.ID.IsMonth() { // a month must go at once, with its manifest
		return r.store.Excise(ctx, from, upper)
	}
	var batch kv.Batch
	g.DeleteSummaries(&batch)
	var failed error
	for _, op := range batch.Ops() {
		if op.Kind == kv.OpDeleteRange && slices.Compare(op.Key, from) >= 0 && slices.Compare(op.Value, upper) <= 0 {
			failed = errors.Join(failed, r.store.Excise(ctx, from, op.Key))
			from = op.Value
		}
	}
	return errors.Join(failed, r.store.Excise(ctx, from, upper))
}

// discard removes generations that were written for nothing: their seal, deletion or
// the like was not carried out. Nothing reads what the directory does not list. What
// cannot be removed now, the next start removes.
func (r *rowRemover) discard(ids ...block.ID) {
	for _, id := range ids {
		_, err := r.store.Get(id.DirectoryKey())
		if err == nil {
			continue // the switch was reported as failed, and has taken place
		}
		if errors.Is(err, kv.ErrNotFound) {
			lower, upper := id.Span()
			err = r.store.Excise(context.Background(), lower, upper)
		}
		if err != nil {
			r.log.Warn("rows written for nothing not removed yet", "generation", id.String(), "error", err)
		}
	}
}
