package tsdb

import (
	"context"

	"github.com/varve-db/varve/tsdb/block"
)

// recover brings the database into the state in which its folder was left, but for
// what the log holds: that goes on until ctx ends.
func (db *DB) recover(ctx context.Context) error {
	if err := db.loadNode(db.options.Random); err != nil {
		return err
	}
	horizon, err := db.loadHorizon()
	if err != nil {
		return err
	}
	db.horizon.Store(horizon)
	if err := db.loadReopenings(); err != nil {
		return err
	}
	if err := db.checkWidth(db.options.Width); err != nil {
		return err
	}
	if err := db.metadata.Load(ctx); err != nil {
		return err
	}
	if err := db.moves.load(db.store); err != nil {
		return err
	}
	readable, damaged, err := db.loadGenerations(ctx)
	if err != nil {
		return err
	}
	db.readable.Unreadable = damaged
	for _, g := range readable {
		db.continueCounter(g)
	}
	flushed, unsure, err := db.dropFlushedLog(ctx)
	if err != nil {
		return err
	}
	db.flushed.Store(flushed)
	logged, last, cut, err := db.openLogged(flushed)
	if err != nil {
		return err
	}
	if unsure && db.options.Shared == nil { // a shared log names the epochs
		last += epochsApart
	}
	db.rows.tail.whole = last + 1
	db.epochMu.Lock()
	db.openEpoch(last + 1)
	db.epochMu.Unlock()
	ctx, db.recovery.cancel = context.WithCancel(ctx)
	go func() {
		defer close(db.recovery.done)
		if len(logged) > 0 || cut {
			db.recovery.err = newReplayer(&db.upkeep, logged).run(ctx)
		}
	}()
	return nil
}

// continueCounter goes on counting batches where the generation's end.
func (db *DB) continueCounter(g block.Generation) {
	for _, f := range g.Flushes {
		for _, c := range f.Counters {
			if c.Origin == ownOrigin {
				db.counter.Store(max(db.counter.Load(), c.Last))
			}
		}
	}
}
