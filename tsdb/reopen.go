package tsdb

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
)

// A drop closes all days before the horizon. A sample that a raised retention covers opens them again:
//
//  1. The append asks the Reopener, which knows whether that is safe, and waits outside its epoch.
//  2. A single node flushes, so that neither its log nor its memory has dropped samples, and removes the horizon.
//  3. Replicas remove the horizon at one entry of their log, which opens an epoch. They cannot wait for a
//     flush there, so earlier epochs keep the old horizon. All replicas then flush the same samples.
//  4. A drop that was logged before that entry is void from then on, also in a replay.

// horizon is the time before which samples are gone. It changes under dropMu.
type horizon struct {
	atomic.Int64
	// reopened is the log index of the last reopening. It rises after the horizon has fallen.
	reopened atomic.Uint64
	reopener atomic.Pointer[Reopener]
	obstacle atomic.Pointer[string] // the Reopener's last answer

	// dropMu guards these.
	reopenings []reopening // the last one, and those whose earlier epochs are not flushed
	lowered    bool        // open generations may be dropped ones
}

// reopening is an entry of a shared log. The row keyspace.ReopenedKey lists them, big-endian.
type reopening struct {
	Index   uint64
	Through uint64 // the last epoch before it
	Horizon int64  // of the epochs up to Through
}

// Reopener opens the days before Floor. Otherwise it returns an obstacle, for which their samples are
// refused, or an error, with which the append fails.
type Reopener func(context.Context) (obstacle string, err error)

// SetReopener says whom appends ask. Without one, dropped days stay closed.
func (db *DB) SetReopener(r Reopener) { db.horizon.reopener.Store(&r) }

// HasClosedDays reports whether Floor refuses any sample.
func (db *DB) HasClosedDays() bool { return db.Floor() > timeMin }

// HasHorizon reports whether this database has closed days by a drop of its own.
func (db *DB) HasHorizon() bool { return db.Horizon() > timeMin }

// Reopened returns the index of the last entry that was given to ReopenAt, or 0.
func (db *DB) Reopened() uint64 { return db.horizon.reopened.Load() }

// reopenFor asks the Reopener if the batch needs it.
func (db *DB) reopenFor(ctx context.Context, tenant series.TenantID, batch *series.Batch) error {
	reopen := db.horizon.reopener.Load()
	if reopen == nil || !db.HasClosedDays() || !db.meetsClosedDay(tenant, batch) {
		return nil
	}
	batch.Spell() // which gives back its reference to the epoch
	obstacle, err := (*reopen)(ctx)
	if err != nil {
		return fmt.Errorf("open dropped days again: %w", err)
	}
	db.horizon.obstacle.Store(&obstacle)
	return nil
}

// admissionFloor is Floor for a batch that has passed reopenFor. Another shard's horizon counts only while the
// Reopener names an obstacle. Otherwise its report came after that check, and may be older than the reopening.
func (db *DB) admissionFloor() int64 {
	if db.horizon.reopener.Load() != nil && db.horizon.lastObstacle() == "" {
		return db.Horizon()
	}
	return db.Floor()
}

func (h *horizon) lastObstacle() string {
	if obstacle := h.obstacle.Load(); obstacle != nil {
		return *obstacle
	}
	return ""
}

// meetsClosedDay reports whether the batch has a sample that only Floor refuses.
func (db *DB) meetsClosedDay(tenant series.TenantID, batch *series.Batch) bool {
	b := db.bounds(tenant, db.Floor())
	if b.horizon <= b.expiry.First { // The retention was not raised.
		return false
	}
	for r := range batch.Rows {
		row := &batch.Rows[r]
		closed := func(t int64) bool { return t < b.horizon && t >= max(timeMin, b.expiry.Oldest(batch.Labels(r))) }
		if slices.ContainsFunc(batch.Timestamps[row.Samples.Start:row.Samples.End], closed) {
			return true
		}
		for i := row.Histograms.Start; i < row.Histograms.End; i++ {
			if closed(batch.Histograms[i].Timestamp) {
				return true
			}
		}
		for i := row.Exemplars.Start; i < row.Exemplars.End; i++ {
			if closed(batch.Exemplars[i].Timestamp) {
				return true
			}
		}
	}
	return false
}

// whyClosed explains the refusal of a sample that the retention covers.
func (h *horizon) whyClosed(before int64) string {
	text := "the days before " + formatTime(before) + " were dropped"
	if obstacle := h.lastObstacle(); obstacle != "" {
		return text + ", and stay closed because " + obstacle
	}
	return text + " just now: send the sample again"
}

// Reopen removes the horizon of a database with a log of its own.
func (db *DB) Reopen(ctx context.Context) error {
	if err := db.Flush(ctx); err != nil {
		return err
	}
	db.flushMu.Lock()
	defer db.flushMu.Unlock()
	db.letFlushedGo()
	db.dropMu.Lock()
	defer db.dropMu.Unlock()
	return db.removeHorizonLocked(new(kv.Batch))
}

// ReopenAt removes the horizon for the entry of a shared log at index. It first drops what ends before
// dropped, since a replica may still owe that drop. The caller then calls Turn.
func (db *DB) ReopenAt(index uint64, dropped int64) error {
	through := db.epochs.open().ID
	db.dropMu.Lock()
	defer db.dropMu.Unlock()
	h := &db.horizon
	if index <= h.reopened.Load() { // a replay
		return nil
	}
	if err := db.dropBeforeLocked(dropped); err != nil {
		return err
	}
	list := slices.DeleteFunc(slices.Clone(h.reopenings), func(r reopening) bool { return r.Through <= db.flushed.Load() })
	list = append(list, reopening{Index: index, Through: min(through, index-1), Horizon: h.Load()})
	row, err := binary.Append(nil, binary.BigEndian, list)
	if err != nil {
		return err
	}
	var batch kv.Batch
	batch.Set([]byte(keyspace.ReopenedKey), row)
	if err := db.removeHorizonLocked(&batch); err != nil {
		return err
	}
	h.reopenings = list
	h.reopened.Store(index)
	return nil
}

func (db *DB) removeHorizonLocked(batch *kv.Batch) error {
	batch.Delete(horizonKey)
	batch.UseReserve()
	if err := db.store.Apply(batch, kv.Sync); err != nil {
		return fmt.Errorf("remove the retention horizon: %w", err)
	}
	db.log.Info("dropped days accept samples again", "before", formatTime(db.horizon.Load()))
	db.changed() // Cached results may have dropped samples, which only the horizon hides.
	db.horizon.lowered = true
	db.horizon.Store(timeMin)
	db.RefuseBefore(math.MinInt64)
	return nil
}

// ofEpochLocked returns the time before which the flush of an epoch stores nothing.
func (h *horizon) ofEpochLocked(epoch uint64) int64 {
	t := h.Load()
	for _, r := range h.reopenings {
		if epoch <= r.Through {
			t = max(t, r.Horizon)
		}
	}
	return t
}

// loadReopenings reads the row. A store that has left its shared log loses it, since its epochs have other numbers.
func (db *DB) loadReopenings() error {
	key := []byte(keyspace.ReopenedKey)
	row, err := db.store.Get(key)
	if errors.Is(err, kv.ErrNotFound) {
		return nil
	}
	var list []reopening
	if err == nil {
		list, err = decodeReopenings(row)
	}
	switch {
	case err != nil && !unreadable(err):
		return fmt.Errorf("read the reopenings of dropped days: %w", err)
	case err != nil: // As with other settings, whatever else the store holds is worth more.
		db.log.Error("a setting of the store cannot be read and is made anew", "setting", fmt.Sprintf("%q", key), "error", err)
	case db.options.Shared == nil:
		var batch kv.Batch
		batch.Delete(key)
		batch.UseReserve()
		return db.store.Apply(&batch, kv.Sync)
	default:
		db.horizon.reopenings = list
		db.horizon.reopened.Store(list[len(list)-1].Index)
	}
	return nil
}

func decodeReopenings(row []byte) ([]reopening, error) {
	list := make([]reopening, len(row)/binary.Size(reopening{}))
	if len(list) == 0 || binary.Size(list) != len(row) {
		return nil, fmt.Errorf("%w: reopenings of %d bytes", kv.ErrCorrupt, len(row))
	}
	_, err := binary.Decode(row, binary.BigEndian, list)
	return list, err
}
