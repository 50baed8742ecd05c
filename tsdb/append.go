package tsdb

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/internal/invariant"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/head"
	"github.com/varve-db/varve/tsdb/metadata"
	"github.com/varve-db/varve/tsdb/view"
	"github.com/varve-db/varve/tsdb/wal"
)

// appendScratch is the memory of one append, reused.
type appendScratch struct {
	refs     []index.Ref
	register []int
	writer   wal.Encoder
	labelled []int // those of register that one record has, from its first row
	records  []ownRecord
	keys     []byte
	payload  []byte
	batch    kv.Batch
	meetings head.Meetings
}

var appendScratches = sync.Pool{New: func() any { return new(appendScratch) }}

// ownOrigin is the origin of what this node's clients send.
const ownOrigin = 0

// payloadKept bounds the buffers that go back to the pool.
const payloadKept = 4 << 20

// Append stores the samples of batch for tenant and returns after they are
// durable. The outcome tells exactly what was stored and what was refused;
// with an error nothing is to be counted on, and sending the batch again is
// safe. The batch is changed and must not be used again before Reset.
func (db *DB) Append(ctx context.Context, tenant series.TenantID, batch *series.Batch) (series.Outcome, error) {
	return db.AppendAt(ctx, 0, tenant, batch)
}

// AppendAt is Append for a shard, whose caller has routed the batch by a version of the map. Each
// epoch that the batch enters has to be of that version, or the error is ErrOtherMap. A new map opens
// an epoch, and a record of an ended epoch counts nowhere, so no sample slips behind a switch.
//
// With ErrOtherMap or an UndecidedError the outcome counts what was stored or refused before, and batch has
// all the rest.
func (db *DB) AppendAt(ctx context.Context, version uint64, tenant series.TenantID, batch *series.Batch) (series.Outcome, error) {
	var outcome series.Outcome
	for rest := batch; rest != nil; {
		if err := db.awaitRoom(ctx, tenant, batch, rest); err != nil {
			db.tellIfFull(err, rest)
			return series.Outcome{}, err
		}
		if err := db.reopenFor(ctx, tenant, rest); err != nil {
			db.tellIfFull(err, rest)
			return series.Outcome{}, err
		}
		part, later, err := db.append(ctx, version, tenant, rest)
		if errors.Is(err, ErrTurned) || givesBack(err) { // what is left of the batch is for the next epoch
			db.metrics.refused(part.Refused)
			outcome.Merge(series.Outcome{Refused: part.Refused})
		}
		if errors.Is(err, ErrTurned) {
			rest.Spell()
			if err = db.appendLater(ctx, version, tenant, later, &outcome); err == nil {
				continue
			}
		}
		if givesBack(err) {
			giveBack(batch, rest, later)
			return outcome, err
		}
		if err != nil {
			db.tellIfFull(err, rest)
			return series.Outcome{}, err
		}
		outcome.Merge(part)
		if later != nil {
			rest.Spell() // which gives back its reference to the epoch: the rest may wait for its flush
		}
		rest = later
	}
	return outcome, nil
}

// givesBack reports whether the caller goes on with the rest of its batch after err.
func givesBack(err error) bool {
	_, undecided := errors.AsType[UndecidedError](err)
	return undecided || errors.Is(err, ErrOtherMap)
}

// giveBack makes the rows of rest and later those of batch. Rest may be batch, and later nil.
func giveBack(batch, rest, later *series.Batch) {
	batch.Spell()
	if rest != batch {
		batch.Rows = batch.Rows[:0]
	}
	for _, from := range []*series.Batch{rest, later} {
		if from == nil || from == batch {
			continue
		}
		for r, row := range from.Rows {
			batch.AddEncodedRow(from.Labels(r))
			for i := row.Samples.Start; i < row.Samples.End; i++ {
				batch.AddSample(from.Timestamps[i], from.StartOf(i), from.Values[i])
			}
			for _, h := range from.Histograms[row.Histograms.Start:row.Histograms.End] {
				batch.AddStoredHistogram(h)
			}
			for i := row.Exemplars.Start; i < row.Exemplars.End; i++ {
				batch.AddEncodedExemplar(from.Exemplars[i].Timestamp, from.Exemplars[i].Value, from.ExemplarLabels(i))
			}
		}
	}
}

// appendLater is Append for what an epoch had no room for, if there is any.
func (db *DB) appendLater(ctx context.Context, version uint64, tenant series.TenantID, later *series.Batch, outcome *series.Outcome) error {
	if later == nil {
		return nil
	}
	part, err := db.AppendAt(ctx, version, tenant, later)
	outcome.Merge(part)
	return err
}

// append is Append for as many old partitions as an epoch takes. It returns what lies in
// others; nil: nothing does.
//
// The path of a batch, and what each step relies on:
//
//  1. Enter the open epoch, or keep the reference that Recognize took (enterEpochWith).
//     An epoch is flushed only after all who entered it have left: the flush finds in
//     memory all that the epoch's log holds.
//  2. Admit the samples (admit). Those out of bounds are refused, and those of a window whose
//     samples are gone. Those of more old partitions than the epoch takes are left for the
//     next one, which bounds the work of one flush.
//  3. Find the series, or create them (resolve). Their references stay valid: the index
//     removes no series that an epoch in memory has seen. New series without memory are left
//     for later too (postpone), and wait outside the epoch, whose flush frees it.
//  4. Encode the log record, with the labels of the references that the epoch's log may
//     lack. They count as logged only after step 5, so that no record relies on another
//     whose commit fails. Long rows make several records (records.go).
//  5. Commit the record, and changed metadata with it, synced. From here on a restart
//     finds the samples. A patient batch may wait to share the commit (gather.go).
//  6. Append the samples to memory, where queries find them: what can be read is durable.
//  7. Open the next epoch if this one is full. Its flush waits for the requests of step 1.
//  8. Count the samples that lose to another value as refused, if the batch asks for that (duplicates.go).
//
// With a shared log, steps 5 and 6 are share and Follow: the record is appended to memory, here
// as on the other replicas, once it has its place in their common order. ErrTurned with later
// says that its epoch ended before: then batch has what is to be appended again.
func (db *DB) append(
	ctx context.Context, version uint64, tenant series.TenantID, batch *series.Batch,
) (outcome series.Outcome, later *series.Batch, err error) {
	if err := ctx.Err(); err != nil {
		return outcome, nil, err
	}
	e, later, err := db.enterAndAdmit(ctx, tenant, batch, &outcome)
	if err != nil {
		return outcome, nil, err
	}
	defer e.Active.Done()
	if e.MapVersion != version {
		return outcome, later, ErrOtherMap
	}

	s := appendScratches.Get().(*appendScratch)
	defer func() {
		if cap(s.payload) <= payloadKept {
			s.batch.Reset()
			appendScratches.Put(s)
		}
	}()
	changed := db.metadata.Changes(tenant, batch.Metadata)
	if outcome.Samples+outcome.Histograms+outcome.Exemplars == 0 && len(changed) == 0 {
		db.metrics.refused(outcome.Refused)
		return outcome, later, nil
	}
	var created int
	if s.refs, created, err = db.resolve(tenant, batch, uint32(e.ID), s.refs[:0], &outcome); err != nil {
		return outcome, later, err
	}
	s.refs, later = postpone(batch, s.refs, later, &outcome)
	if len(s.refs) == 0 && len(changed) == 0 {
		db.metrics.refused(outcome.Refused)
		return outcome, later, nil
	}
	own := &Own{tenant: tenant, batch: batch, refs: s.refs, metadata: changed}
	if batch.Check != series.CheckNone {
		s.meetings.Reset()
		own.meetings = &s.meetings
	}
	if db.options.Shared != nil {
		err = db.share(ctx, e, own, s)
	} else {
		err = db.commitAlone(e, own, s)
	}
	if err != nil {
		return outcome, later, fmt.Errorf("commit %d samples: %w", outcome.Samples+outcome.Histograms, err)
	}
	if err := db.refuseDuplicates(ctx, e, own, &outcome); err != nil {
		return outcome, later, err
	}
	db.metrics.appended(&outcome, created)
	return outcome, later, nil
}

// commitAlone takes steps 4 to 7 on a node without a shared log.
func (db *DB) commitAlone(e *view.OpenEpoch, own *Own, s *appendScratch) error {
	epoch := uint32(e.ID)
	s.register = db.table.Registered(s.refs, epoch, s.register[:0])
	defer s.endRecords(&db.rows.tail)
	s.beginRecords(db, e, own.tenant, own.batch)
	for _, m := range own.metadata {
		s.batch.Set(metadata.Key(own.tenant, m.Metric), metadata.Encode(m))
	}
	if err := db.commit(s, own.batch.Patience); err != nil {
		return err
	}
	db.metadata.Set(own.tenant, own.metadata)
	db.table.SetRegistered(s.refs, s.register, epoch)
	invariant.Check(e.ID > db.flushed.Load(), "a readable sample lies in a log that a start replays", e.ID)
	db.Changes(own.tenant).note(e.AppendMeeting(own.batch, s.refs, own.meetings))
	if db.chargeAppend(e); db.full(e) {
		db.turn(e) // not later, when a flush under way has ended: it may take long
		sleep.Wake(db.wake)
	}
	return nil
}

// enterAndAdmit takes steps 1 and 2. Without an error the caller has a reference to the epoch.
func (db *DB) enterAndAdmit(
	ctx context.Context, tenant series.TenantID, batch *series.Batch, outcome *series.Outcome,
) (e *view.OpenEpoch, later *series.Batch, err error) {
	if e, err = db.enterEpochWith(tenant, batch); err != nil {
		return nil, nil, err
	}
	later, full, err := db.admit(e, tenant, batch, outcome)
	switch {
	case err != nil:
		e.Active.Done()
		return nil, nil, err
	case full:
		return db.admitNext(ctx, e, tenant, batch, outcome)
	}
	return e, later, nil
}

// tick advances the hybrid logical clock (Kulkarni et al., 2014): milliseconds
// in the high 48 bits, a count below.
func (c *clocks) tick() uint64 {
	for {
		last := c.clock.Load()
		next := max(last+1, uint64(c.now().UnixMilli())<<16)
		if c.clock.CompareAndSwap(last, next) {
			return next
		}
	}
}

// share commits a batch to the shared log, in pieces if it is large.
func (db *DB) share(ctx context.Context, e *view.OpenEpoch, own *Own, s *appendScratch) error {
	s.register = db.table.Registered(own.refs, uint32(e.ID), s.register[:0])
	s.payload = metadata.AppendRows(s.payload[:0], own.tenant, own.metadata)
	header := wal.Header{Origin: sharedOrigin, Clock: db.clocks.tick(), Tenant: own.tenant, Source: own.batch.Source}
	s.payload = s.writer.Append(s.payload, header, own.batch, own.refs, s.register)
	if len(s.payload) > db.recordBytes {
		if a, b, ok := own.halves(); ok {
			if err := db.share(ctx, e, &a, s); err != nil {
				return err
			}
			return db.share(ctx, e, &b, s)
		}
	}
	err := db.options.Shared.Commit(ctx, e.ID, s.payload, own)
	if err == nil {
		db.table.SetRegistered(own.refs, s.register, uint32(e.ID))
	}
	return err
}
