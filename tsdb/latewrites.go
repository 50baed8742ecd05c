package tsdb

import (
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/tsdb/view"
)

// lateWritesKey, N "late-writes", holds gap.LateWrites in JSON. Each replica writes its own row.
var lateWritesKey = keyspace.AppendString([]byte{keyspace.Node}, "late-writes")

// lateWrite reports whether an epoch has samples from over a minute before its opening.
func lateWrite(e *view.OpenEpoch, now time.Time) (gap.LateWrite, bool) {
	oldest, newest := e.Range()
	return gap.LateWrite{At: now.UnixMilli(), Oldest: oldest}, oldest <= newest && oldest < e.Opened.Add(-time.Minute).UnixMilli()
}

// noteLateWrite runs before the flush of an epoch becomes durable. The flush matters more than the row.
func (u *upkeep) noteLateWrite(e *view.OpenEpoch) {
	w, late := lateWrite(e, u.now())
	if !late || !u.epochs.options.LateWrites {
		return
	}
	var batch kv.Batch
	batch.UseReserve()
	if setJSON(&batch, lateWritesKey, LateWritesIn(u.store).With(w)) == nil {
		_ = u.store.Apply(&batch, kv.Sync) // The gap of a restore says that it may miss older samples.
	}
}

// LateWritesIn returns the late writes that a store has flushed, or none if their row is damaged.
func LateWritesIn(store kv.Reader) (all gap.LateWrites) {
	if kv.GetJSON(store, lateWritesKey, &all) != nil {
		return nil
	}
	return all
}

// LateWrites is LateWritesIn with the epochs that are in memory.
func (u *upkeep) LateWrites() gap.LateWrites {
	v, err := u.current.Acquire() // An epoch that this view shows as flushed is in the row.
	if err != nil {
		return nil
	}
	defer u.current.Release(v)
	all := LateWritesIn(u.store)
	for _, e := range v.Epochs {
		if w, late := lateWrite(e.OpenEpoch, u.now()); late && !e.Flushed {
			all = all.With(w)
		}
	}
	return all
}
