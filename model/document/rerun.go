package document

import (
	"context"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/kv/txn"
)

// A busy document changes between every snapshot and the write that follows, so claims alone would
// let a transaction fail for ever. Its next run therefore
//
//  1. reserves the rows that earlier runs have lost,
//  2. waits for the writes that are under way in their lanes,
//  3. and only then takes its snapshot.
const (
	// reservationTime bounds a reservation, because the run may never write the row. A Transaction
	// that begins this long after a loss is no further run.
	reservationTime = 5 * time.Second
	// From firmLosses on a reservation also fails other transactions.
	firmLosses  = 2
	lostRowsMax = 32
)

// losses are the rows that other writers have changed first, in a Transaction and its earlier runs.
type losses struct {
	rows  []lostRow
	count int
	last  time.Time // zero: this run had no conflict
}

type lostRow struct {
	collection uint64
	key        claimKey
}

// lose records that a row has changed since the snapshot, and returns the conflict.
func (t *Transaction) lose(c *collection, key []byte) error {
	row := lostRow{c.id, xxh3.Hash128(key)}
	if rows := t.lost.rows; !slices.Contains(rows, row) {
		t.lost.rows = append(rows[max(0, len(rows)+1-lostRowsMax):], row)
	}
	t.lost.count++
	t.lost.last = t.store.options.Now()
	return conflict("another write has changed a document or a unique value of %s that the transaction writes", c.name)
}

// reserve holds other writers back from the rows that previous has lost. previous may be nil.
func (t *Transaction) reserve(ctx context.Context, previous *Transaction) error {
	if previous == nil || previous.database != t.database || t.claimant.began.Sub(previous.lost.last) >= reservationTime {
		return nil
	}
	s, collections := t.store, map[uint64]struct{}{}
	t.lost.rows = slices.Clone(previous.lost.rows)
	t.lost.count = previous.lost.count
	reservation := claim{owner: t, reserved: true, yields: t.lost.count < firmLosses}
	for _, row := range t.lost.rows {
		if found := s.claims.find(row.key); !found.holds() && s.claims.swap(row.key, found, reservation) {
			collections[row.collection] = struct{}{}
		}
	}
	for id := range collections {
		if err := s.rows.Update(ctx, lane(id), func(*txn.Tx) error { return nil }); err != nil {
			return err
		}
	}
	return nil
}
