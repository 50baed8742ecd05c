package tsdb

import (
	"errors"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
)

// OnFull has each append that fails for lack of space call refused, with the millisecond of its oldest sample.
func (db *DB) OnFull(refused func(oldest int64)) { db.appends.onFull.Store(&refused) }

// tellIfFull follows a failed append. A full disk also stops flushes, and their backlog is then the first to refuse.
func (db *DB) tellIfFull(err error, batch *series.Batch) {
	refused := db.appends.onFull.Load()
	full := errors.Is(err, kv.ErrFull) || errors.Is(err, ErrBacklog) && db.store.Disk().Room() >= kv.Reserved
	if refused == nil || !full {
		return
	}
	oldest := db.options.Now().UnixMilli()
	for _, at := range batch.Timestamps {
		oldest = min(oldest, at)
	}
	for i := range batch.Histograms {
		oldest = min(oldest, batch.Histograms[i].Timestamp)
	}
	(*refused)(oldest)
}
