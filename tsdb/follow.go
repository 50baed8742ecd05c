package tsdb

import (
	"context"
	"fmt"
	"slices"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/tsdb/metadata"
	"github.com/varve-db/varve/tsdb/view"
	"github.com/varve-db/varve/tsdb/wal"
)

// follower brings the records of a shared log into memory, in the order of the log. It
// belongs to the goroutine that calls Turn and Follow.
type follower struct {
	epochs   *epochs
	upkeep   *upkeep
	table    *index.Table
	metadata *metadata.Table
	changes  *changeLogs

	known   renumbered // the log's references, in the epoch knownIn
	knownIn *view.OpenEpoch
	own     uint64 // the epoch whose references are this process's
	record  wal.Record
	refs    []index.Ref

	registered registrations
}

// Turn begins the epoch that the log's entry at index opens, and that is named by it. Own
// says that this process leads it: its records have this process's references. An epoch
// that was flushed in an earlier life is passed over. Turn waits while too many epochs wait
// for their flush, unless there is no disk space for one: then the log takes no samples, and
// what frees space comes through it.
func (f *follower) Turn(ctx context.Context, index uint64, own bool) error {
	if err := f.epochs.follow(ctx, index); err != nil {
		return err
	}
	if own {
		f.own = index
	}
	return nil
}

// Follow appends the record that the shared log has at index, in epoch's order; own is what
// Commit was given if its request still waits. ErrTurned says that the record counts on no
// replica; any other error that this one must not go on.
func (f *follower) Follow(epoch, index uint64, record []byte, own *Own) error {
	e := f.epochs.open()
	if own != nil && e.ID == epoch {
		if err := f.metadata.Put(metadata.RowsOf(own.tenant, own.metadata)); err != nil {
			return err
		}
		f.followed(e, index, own)
		return nil
	}
	rows, record, err := metadata.CutRows(record)
	if err != nil {
		return err
	}
	if e.ID != epoch {
		if own != nil || epoch > f.upkeep.flushed.Load() {
			return ErrTurned
		}
		return f.metadata.Put(rows) // its samples are in partitions
	}
	if err := f.metadata.Put(rows); err != nil {
		return err
	}
	if err := f.record.Decode(record); err != nil {
		return fmt.Errorf("follow record %d: %w", index, err)
	}
	if f.own == e.ID { // it was committed after its request had given up
		f.refs = append(f.refs[:0], f.record.Refs...)
	} else if err := f.resolve(e); err != nil {
		return fmt.Errorf("follow record %d: %w", index, err)
	}
	f.admit(f.upkeep.horizon.Load())
	f.followed(e, index, &Own{tenant: f.record.Tenant, batch: &f.record.Batch, refs: f.refs})
	return nil
}

// followed appends what a record holds to memory, where queries find it.
func (f *follower) followed(e *view.OpenEpoch, index uint64, record *Own) {
	e.Note(sharedOrigin, index)
	f.changes.Changes(record.tenant).note(e.AppendMeeting(record.batch, record.refs, record.meetings))
	e.Sequence.Add(1)
	f.epochs.chargeAppend(e)
	if f.epochs.full(e) {
		sleep.Wake(f.epochs.wake)
	}
}

// resolve finds the series of the record's rows.
func (f *follower) resolve(e *view.OpenEpoch) error {
	if f.knownIn != e {
		f.knownIn, f.known = e, nil
	}
	if len(f.record.Registrations) > 0 {
		found := f.registered.restore(f.table, &f.record, uint32(e.ID))
		for i, g := range f.record.Registrations {
			f.known.set(g.Ref, found[i])
		}
	}
	f.refs = slices.Grow(f.refs[:0], len(f.record.Refs))[:len(f.record.Refs)]
	for i, logged := range f.record.Refs {
		if f.refs[i] = f.known.get(logged); f.refs[i] == 0 {
			return fmt.Errorf("%w: series %d has no labels in epoch %d", wal.ErrCorrupt, logged, e.ID)
		}
	}
	return nil
}

// admit leaves out what a drop has passed by: it must not come back.
func (f *follower) admit(horizon int64) {
	b := &f.record.Batch
	if slices.ContainsFunc(b.Timestamps, func(t int64) bool { return t < horizon }) {
		for i := range b.Rows {
			admitAfter(b, &b.Rows[i], horizon)
		}
	}
}
