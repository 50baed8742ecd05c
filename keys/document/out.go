package document

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"reflect"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/keys/document/value"
	"github.com/varve-db/varve/keys/unit"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/txn"
)

// discardTimeMax is how long a failed $out tries to remove its rows, before it leaves them to Run.
const discardTimeMax = 5 * time.Second

// replacement is one run of $out. All its transactions run in the lane of the catalog:
//
//  1. A new collection gets the target's indexes and options, and no name. It is listed as dropped,
//     so Run removes it after a crash. Until then Store.staged protects it.
//  2. The documents are inserted. Each step checks that no other leader has removed the rows.
//  3. One transaction takes the collection off that list, gives it the name, and drops the old one.
type replacement struct {
	store   *Store
	name    string
	options WriteOptions

	staged   *collection
	declared declaration
	stateRow []byte
	replaced uint64
}

func (r *replacement) run(ctx context.Context, results *Cursor) error {
	s := r.store
	step := func(change func(*txn.Tx) error) error {
		defer s.running.end(s.running.begin(s.options.Now))
		return s.update(ctx, r.name, catalogLane, change)
	}
	err := step(func(tx *txn.Tx) error { return r.begin(ctx, tx) })
	if r.staged == nil {
		return err
	}
	defer s.staged.Delete(r.staged.id)
	if err == nil {
		err = results.inBatches(ctx, func(batch []bson.Raw) (taken int, err error) {
			err = step(func(tx *txn.Tx) (err error) {
				taken, err = r.insert(ctx, tx, batch)
				return err
			})
			return taken, err
		})
	}
	if err == nil {
		err = step(r.publish)
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeMax)
		defer cancel()
		s.report("remove the rows of a failed $out", r.name, s.removeIfDropped(ctx, r.staged.id))
		return err
	}
	s.metrics.written.Add(float64(r.staged.state.documents))
	s.finishDrop(ctx, r.name, r.replaced)
	return nil
}

// target returns the collection that has the name now, and its declaration without unfinished work.
func (r *replacement) target(tx *txn.Tx) (c *collection, d declaration, err error) {
	id, err := readID(tx, r.name)
	if err == nil {
		c, err = r.store.load(tx, r.name, &cache{id: id})
	}
	if err != nil {
		return nil, d, err
	}
	d = c.definition.declaration
	d.Indexes, d.Pending = nil, nil
	d.Rewrite, d.Migration = pass{}, Migration{}
	for _, x := range c.definition.Indexes {
		if x.Failure == nil {
			x.Build = nil
			d.Indexes = append(d.Indexes, x)
		}
	}
	_, err = c.collationFor(nil) // it refuses the tables of another version
	return c, d, cmp.Or(c.undefined, err)
}

func (r *replacement) begin(ctx context.Context, tx *txn.Tx) error {
	old, declared, err := r.target(tx)
	if err != nil {
		return err
	}
	id, err := r.store.nextID(tx)
	if err != nil {
		return err
	}
	r.store.staged.Store(id, nil)
	r.staged = &collection{store: r.store, name: r.name, id: id, cache: &cache{id: id}, definition: emptyDefinition}
	r.staged.state.version = old.state.version
	r.declared = declared
	if declared.hasOldTables() { // All keys are made anew.
		declared.Tables = r.store.tables
	}
	w := r.writer(ctx, tx)
	tx.Set(lastIDKey, encodeNumber(id))
	tx.Set(droppedKey(id), encodeNumber(uint64(w.now.UnixMilli())))
	if err := w.declare(declared); err != nil {
		return err
	}
	r.saveState(tx)
	return unit.Walk(tx, spanOf(rowKey(old.id, kindSchema)), func(key, row []byte) (bool, error) {
		tx.Set(append(rowKey(id, kindSchema), key[prefixBytes+1:]...), row)
		return true, nil
	})
}

func (r *replacement) writer(ctx context.Context, tx *txn.Tx) *Writer {
	r.staged.reader = tx
	return &Writer{collection: r.staged, tx: tx, now: r.store.options.Now(), interrupted: ctx.Err}
}

// insert logs no events: nobody can watch the collection yet.
func (r *replacement) insert(ctx context.Context, tx *txn.Tx, batch []bson.Raw) (int, error) {
	if err := r.checkState(tx); err != nil {
		return 0, err
	}
	w, result := r.writer(ctx, tx), InsertResult{IDs: make([]bson.RawValue, len(batch))}
	taken, err := w.insertFrom(batch, 0, r.options, &result, func() bool { return result.Inserted > 0 && w.overdue() })
	if err == nil && len(result.Errors) > 0 {
		err = result.Errors[0].Err
	}
	r.store.metrics.invalid.Add(float64(w.tally.invalid))
	r.saveState(tx)
	return taken, err
}

func (r *replacement) saveState(tx *txn.Tx) {
	r.stateRow = r.staged.state.encode()
	tx.Set(rowKey(r.staged.id, kindState), r.stateRow)
}

func (r *replacement) checkState(tx *txn.Tx) error {
	row, err := tx.Get(rowKey(r.staged.id, kindState))
	if errors.Is(err, kv.ErrNotFound) || err == nil && !bytes.Equal(row, r.stateRow) {
		return value.Errorf(value.QueryPlanKilled, "", "the leader changed during $out; %s is unchanged", r.name)
	}
	return err
}

func (r *replacement) publish(tx *txn.Tx) error {
	old, declared, err := r.target(tx)
	if err := cmp.Or(err, r.checkState(tx)); err != nil {
		return err
	}
	if !reflect.DeepEqual(declared, r.declared) {
		return value.Errorf(value.QueryPlanKilled, "", "the indexes or options of %s changed during $out; it keeps its documents", r.name)
	}
	r.replaced = old.id
	r.store.unlink(tx, r.name, old.id)
	tx.Set(nameKey(r.name), encodeNumber(r.staged.id))
	tx.Delete(droppedKey(r.staged.id))
	// Streams see what they see in MongoDB: a rename of a temporary collection. Its own database never had that name.
	return r.store.departRenamed(tx, r.staged.id, old.id, "local.tmp.agg_out", r.name)
}

// removeIfDropped removes all rows of a collection, unless a $out that has ended gave it a name.
func (s *Store) removeIfDropped(ctx context.Context, id uint64) error {
	err := s.rows.Update(ctx, catalogLane, func(tx *txn.Tx) error {
		_, err := tx.Get(droppedKey(id))
		return err
	})
	switch {
	case errors.Is(err, kv.ErrNotFound):
		return nil
	case err != nil:
		return err
	}
	return s.removeRows(ctx, id, true)
}
