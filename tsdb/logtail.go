package tsdb

import (
	"context"
	"math"
	"slices"
	"sync"

	"github.com/varve-db/varve/internal/invariant"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/tsdb/view"
	"github.com/varve-db/varve/tsdb/wal"
)

// logTail knows the records that this process has given a place in the database's own log.
type logTail struct {
	from uint64 // The log has no epoch before it. flushMu guards it.

	mu     sync.Mutex
	flying []logPlace  // whose commit has not ended
	sizes  []epochSize // of the epochs that the log has
	whole  uint64      // This process has opened all epochs from this one on, and dropped none of them.
}

type epochSize struct{ epoch, records, bytes uint64 }

// begin gives a record its place. Rows appear in the order of their commits, which may be another one.
func (t *logTail) begin(e *view.OpenEpoch, bytes int) logPlace {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := logPlace{e.ID, e.Sequence.Add(1)}
	t.flying = append(t.flying, p)
	i := len(t.sizes) - 1
	for i >= 0 && t.sizes[i].epoch != e.ID {
		i--
	}
	if i < 0 {
		i = len(t.sizes)
		t.sizes = append(t.sizes, epochSize{epoch: e.ID})
	}
	t.sizes[i].records++
	t.sizes[i].bytes += uint64(bytes)
	return p
}

func (t *logTail) end(p logPlace) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.Index(t.flying, p)
	t.flying = slices.Delete(t.flying, i, i+1)
}

// exciseBytesMin is from which size on a flushed log is cut out of the store. Pebble's compaction would read
// all of it again, and write the newer records beside it once more.
const exciseBytesMin = 8 << 20

// dropLog removes the rows of flushed epochs from the log, as far as Options.LogHold allows. The
// store takes deleted rows off the disk in time. A queue that has to make room, and whoever asks
// for a seal, want the space back at once. The caller holds flushMu, or is alone.
func (u *upkeep) dropLog(durability kv.Durability) error {
	before := u.flushed.Load() + 1
	if hold := u.epochs.options.LogHold; hold != nil && u.rows.tail.from < before {
		before = min(before, hold())
	}
	if before <= u.rows.tail.from {
		return nil
	}
	from := epochKey(keyspace.WriteAhead, 0)
	upper := epochKey(keyspace.WriteAhead, before)
	u.rows.tail.mu.Lock()
	for _, p := range u.rows.tail.flying {
		invariant.Check(p.epoch >= before, "an epoch leaves the log only after its commits", p.epoch, before)
	}
	u.rows.tail.whole = max(u.rows.tail.whole, before)
	var dropped uint64
	for _, s := range u.rows.tail.sizes {
		if s.epoch < before {
			dropped += s.bytes
		}
	}
	u.rows.tail.sizes = slices.DeleteFunc(u.rows.tail.sizes, func(s epochSize) bool { return s.epoch < before })
	u.rows.tail.mu.Unlock()
	var batch kv.Batch
	batch.DeleteRange(from, upper)
	if err := u.store.Apply(&batch, durability); err != nil {
		return err
	}
	wasHeld := before <= u.flushed.Load()
	u.rows.tail.from = before
	spaceWanted := u.jobs.Wanted.Load() > 0 || wasHeld && u.store.Disk().Room() != kv.Plenty
	if spaceWanted || dropped >= exciseBytesMin {
		return u.store.Excise(context.Background(), from, upper)
	}
	return nil
}

// dropHeldLog drops what Options.LogHold has let go since the last flush.
func (u *upkeep) dropHeldLog() error {
	if u.epochs.options.LogHold == nil || u.flushed.Load() == 0 {
		return nil
	}
	return u.dropLog(kv.NoSync)
}

// OwnLog reads the log of a database that has no shared one. Its methods may be called together.
type OwnLog struct{ db *DB }

// OwnLog returns a reader of the database's own log. Options.LogHold keeps flushed epochs for it.
func (db *DB) OwnLog() OwnLog { return OwnLog{db} }

// Newest returns the place of the last commit that has begun. End reaches that place once all commits up to it have ended.
func (l OwnLog) Newest() wal.Place {
	v, err := l.db.current.Acquire()
	if err != nil {
		return wal.Place{}
	}
	defer l.db.current.Release(v)
	open := v.Epochs[len(v.Epochs)-1]
	return wal.Place{Epoch: open.ID, Sequence: open.Sequence.Load()}
}

// End returns the place up to which all commits have ended. It waits for the requests of frozen epochs.
func (l OwnLog) End() wal.Place {
	v, err := l.db.current.Acquire()
	if err != nil {
		return wal.Place{}
	}
	defer l.db.current.Release(v)
	open := v.Epochs[len(v.Epochs)-1]
	for _, e := range v.Epochs[:len(v.Epochs)-1] {
		e.Active.Wait()
	}
	t := &l.db.rows.tail
	t.mu.Lock()
	defer t.mu.Unlock()
	end := wal.Place{Epoch: open.ID, Sequence: open.Sequence.Load()}
	for _, p := range t.flying {
		if p.epoch == end.Epoch {
			end.Sequence = min(end.Sequence, p.sequence-1)
		}
	}
	return end
}

// Read passes the records behind one place and up to another to take, until that returns false.
func (l OwnLog) Read(after, through wal.Place, take func(wal.Entry) bool) error {
	var damage error
	c, err := scanLog(l.db.store, func(_, _ logPlace, err error) { damage = err })
	if err != nil {
		return err
	}
	defer c.Close()
	if !l.Has(after.Epoch) { // The cursor is older than this answer, so it sees the epoch too.
		return wal.ErrGone
	}
	ok, err := c.seek(logPlace{after.Epoch, after.Sequence}.next())
	for ; ok; ok, err = c.next() {
		at := wal.Place{Epoch: c.epoch, Sequence: c.sequence}
		if at.Compare(through) > 0 {
			break
		}
		if damage != nil && !take(wal.Entry{Place: after, Damage: damage}) {
			return nil
		}
		damage = nil
		record := c.Value()
		if record == nil && c.Err() != nil {
			continue // The cursor steps over it, and reports it.
		}
		if !take(wal.Entry{Place: at, Record: record}) {
			return nil
		}
		after = at
	}
	if err == nil && damage != nil {
		take(wal.Entry{Place: after, Damage: damage})
	}
	return err
}

// Has reports whether the log has all records of an epoch. In doubt it has.
func (l OwnLog) Has(epoch uint64) bool {
	t := &l.db.rows.tail
	t.mu.Lock()
	whole := t.whole
	t.mu.Unlock()
	if epoch >= whole || epoch > l.db.flushed.Load() {
		return true
	}
	first, err := l.firstFrom(0)
	return err != nil || first <= epoch
}

// Next returns the oldest epoch behind the given one that the log has, or else the open one.
func (l OwnLog) Next(epoch uint64) (uint64, error) {
	next := l.db.epochs.open().ID
	if unflushed := l.db.Unflushed(); unflushed > epoch { // Its first commit may be under way.
		next = min(next, unflushed)
	}
	first, err := l.firstFrom(epoch + 1)
	return min(next, first), err
}

// firstFrom returns the first epoch from the given one on that has rows, or math.MaxUint64.
func (l OwnLog) firstFrom(epoch uint64) (uint64, error) {
	c, err := scanLog(l.db.store, func(_, _ logPlace, _ error) {})
	if err != nil {
		return 0, err
	}
	defer c.Close()
	if ok, err := c.seek(logPlace{epoch, 0}); !ok {
		return math.MaxUint64, err
	}
	return c.epoch, nil
}

// Bytes estimates the size of the records behind a place. The store estimates those of earlier
// processes, which it has written to tables.
func (l OwnLog) Bytes(after wal.Place) (sum uint64) {
	t := &l.db.rows.tail
	own := uint64(math.MaxUint64)
	t.mu.Lock()
	for _, s := range t.sizes {
		own = min(own, s.epoch)
		if s.epoch > after.Epoch {
			sum += s.bytes
		} else if s.epoch == after.Epoch && s.records > after.Sequence {
			sum += s.bytes / s.records * (s.records - after.Sequence)
		}
	}
	t.mu.Unlock()
	if after.Epoch < own {
		earlier, _ := l.db.store.Disk().Usage(logPlace{after.Epoch, after.Sequence}.next().key(), logPlace{own, 0}.key())
		sum += earlier
	}
	return sum
}
