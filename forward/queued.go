package forward

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/wal"
)

// pieceBytes is about how much of the log a scan holds in memory.
const pieceBytes = 4 << 20

// Queued is one series of a record that waits for a region. It is valid during its visit.
type Queued struct {
	Epoch  uint64
	Logged int64 // Unix milliseconds
	Labels series.Labels
	Batch  *series.Batch
	Row    *series.Row
}

// Breaks has the log times up to which a queue may have dropped records: in a restore, and for any other cause.
type Breaks struct {
	Restored int64 `json:"restored,omitempty"`
	Dropped  int64 `json:"dropped,omitempty"`
}

// Queued visits the wanted series of a tenant in the queue for a peer. Visit may write to the log.
func (f *Forwarder) Queued(
	ctx context.Context, peer, tenant string, wants func(series.Labels) bool, visit func(Queued) error,
) (Breaks, error) {
	cursor, breaks, err := f.queueStart(peer)
	if err != nil {
		return breaks, err
	}
	var epoch uint64
	wanted := map[index.Ref]series.Labels{}
	damaged, err := f.scan(ctx, cursor.Epoch, func(at wal.Place, r *wal.Record) error {
		if at.Epoch != epoch {
			epoch = at.Epoch
			clear(wanted)
		}
		if f.options.TenantName(r.Tenant) != tenant {
			return nil
		}
		for _, g := range r.Registrations {
			if !g.Aside && wants(g.Labels) {
				wanted[g.Ref] = slices.Clone(g.Labels)
			}
		}
		if at.Compare(cursor) <= 0 || r.Source.Base() != series.FromClient {
			return nil
		}
		for i := range r.Batch.Rows {
			if ls := wanted[r.Refs[i]]; ls != nil {
				if err := visit(Queued{epoch, loggedAt(r.Header), ls, &r.Batch, &r.Batch.Rows[i]}); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if damaged {
		breaks.Dropped = f.now()
	}
	return breaks, err
}

// queueStart returns the place behind which the log has the queue for a peer.
func (f *Forwarder) queueStart(peer string) (cursor wal.Place, b Breaks, err error) {
	r, err := readRow(f.rows, regionScheme+peer)
	for _, g := range r.Gaps {
		if g.Cause == causeRestored {
			b.Restored = max(b.Restored, g.To)
		} else {
			b.Dropped = max(b.Dropped, g.To)
		}
	}
	switch {
	case errors.Is(err, kv.ErrNotFound):
	case err != nil:
		return cursor, b, err
	case r.Origin != f.options.Origin:
		b.Restored = f.now()
	case !f.log.Has(r.Cursor.Epoch):
		b.Dropped = f.now()
	default:
		return r.Cursor, b, nil
	}
	cursor.Epoch, err = f.log.Next(0)
	return cursor, b, err
}

// Unqueued visits the sample times of each record from an epoch on that was logged before the queue for a peer began,
// or before a later time.
func (f *Forwarder) Unqueued(
	ctx context.Context, peer string, epoch uint64, before int64, visit func(tenant string, oldest, newest int64),
) error {
	_, destinations, _ := f.current()
	if r, err := readRow(f.rows, regionScheme+peer); err == nil {
		before = max(before, r.Since)
	} else if d := destinations[regionScheme+peer]; d != nil {
		before = max(before, d.since)
	}
	first, err := f.log.Next(0)
	if err != nil {
		return err
	}
	reached := errors.New("the queue begins")
	_, err = f.scan(ctx, max(epoch, first), func(_ wal.Place, r *wal.Record) error {
		if loggedAt(r.Header) >= before {
			return reached
		}
		var oldest, newest int64 = math.MaxInt64, math.MinInt64
		for _, at := range r.Batch.Timestamps {
			oldest = min(oldest, at)
			newest = max(newest, at)
		}
		for _, h := range r.Batch.Histograms {
			oldest = min(oldest, h.Timestamp)
			newest = max(newest, h.Timestamp)
		}
		for _, x := range r.Batch.Exemplars {
			oldest = min(oldest, x.Timestamp)
			newest = max(newest, x.Timestamp)
		}
		visit(f.options.TenantName(r.Tenant), oldest, newest)
		return nil
	})
	if errors.Is(err, reached) {
		return nil
	}
	return err
}

// scan visits the records from an epoch to the present end. No read of the log is open during a visit.
func (f *Forwarder) scan(ctx context.Context, epoch uint64, visit func(wal.Place, *wal.Record) error) (damaged bool, err error) {
	var record wal.Record
	at := wal.Place{Epoch: epoch}
	end := f.log.End()
	for bytes := pieceBytes; bytes >= pieceBytes; {
		var piece []wal.Entry
		bytes = 0
		err := f.log.Read(at, end, func(e wal.Entry) bool {
			at = e.Place
			damaged = damaged || e.Damage != nil
			if e.Record != nil {
				piece = append(piece, wal.Entry{Place: at, Record: slices.Clone(e.Record)})
				bytes += len(e.Record)
			}
			return bytes < pieceBytes
		})
		if err := errors.Join(err, ctx.Err()); err != nil {
			return damaged, err
		}
		for _, e := range piece {
			if record.Decode(e.Record) != nil {
				damaged = true
			} else if err := visit(e.Place, &record); err != nil {
				return damaged, err
			}
		}
	}
	return damaged, nil
}
