package tsdb

import (
	"context"
	"fmt"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/tsdb/view"
)

var errStepwise = fmt.Errorf("%w: it needs all the memory that storage.memory-limit gives to series", ErrRecovering)

// An epoch or a pass may take so much, however full the pool is without it.
const (
	stepBytesMin   = 4 << 20
	stepPercentMin = 5 // of the limit
)

// runStepwise goes on with a log that has filled the series' share. It may use the whole pool,
// because appends are refused and queriers wait.
func (r *replayer) runStepwise(ctx context.Context, last uint64) error {
	u := r.upkeep
	u.epochs.room.stepwise.Store(true)
	defer u.epochs.room.stepwise.Store(false)
	limit := u.epochs.room.pool().Limit()
	u.log.Warn("the log does not fit the memory: writes are refused until it is replayed and flushed",
		"epochs", len(r.logged), "memory_limit_bytes", limit)
	var failure error
	for i := 0; i < len(r.logged) && failure == nil; i++ {
		failure = r.step(ctx, i)
	}
	if failure == nil || ctx.Err() != nil {
		return failure
	}
	// A node with a full disk has to start, so that retention or its operator can free space.
	u.log.Error("flush failed, the rest of the log stays in memory", "error", failure)
	if whole, err := r.load(ctx, last, limit); whole || err != nil {
		return err
	}
	return fmt.Errorf("the log does not fit the memory limit of %d MiB (storage.memory-limit), and cannot be flushed: %w",
		limit>>20, failure)
}

// step loads what is left of the i-th logged epoch, flushes it, and frees its memory.
func (r *replayer) step(ctx context.Context, i int) (err error) {
	u := r.upkeep
	id := r.logged[i].ID
	whole := r.next.epoch > id
	if !whole {
		if whole, err = r.load(ctx, id, r.stepBytesMax()); err != nil {
			return err
		}
	}
	if whole {
		err = u.flushThrough(ctx, id)
	} else {
		err = r.flushInPasses(ctx, i)
	}
	u.flushMu.Lock()
	defer u.flushMu.Unlock()
	u.letFlushedGo() // also after an error: passes leave an empty epoch, which no querier may see
	if err != nil {
		return err
	}
	return r.sweepLocked(ctx, id, func() bool { return u.current.OldestEpoch() <= id })
}

// stepBytesMax returns what the series may take with the epoch or the pass that is loaded next.
func (r *replayer) stepBytesMax() int64 {
	pool := r.upkeep.epochs.room.pool()
	return max(pool.Size(), r.charge()+max(stepBytesMin, pool.Part(stepPercentMin)))
}

// rewindLocked empties the i-th logged epoch, so that load reads it from its beginning. An epoch
// with its number stays in the view, and shows that its log is still needed.
func (r *replayer) rewindLocked(ctx context.Context, i int) error {
	empty := view.NewOpenEpoch(r.logged[i].ID, r.logged[i].Opened)
	var old *view.Epoch
	r.upkeep.current.Swap(func(v *view.View) { old = v.Replace(empty) })
	r.logged[i] = empty
	r.next = logPlace{empty.ID, 0}
	r.epoch = nil
	r.current = nil
	return r.sweepLocked(ctx, empty.ID, old.Named)
}

// sweepLocked removes the series that no epoch behind the given one has. It waits while that
// epoch is in use: metrics and readers of the log hold a view for a moment. It needs flushMu.
func (r *replayer) sweepLocked(ctx context.Context, epoch uint64, inUse func() bool) error {
	for inUse() {
		if !sleep.For(ctx, backlogLook) {
			return ctx.Err()
		}
	}
	r.table.SweepExcept(uint32(epoch+1), index.Grace{Thorough: true}, r.upkeep.generations.forget)
	r.charge()
	return nil
}
