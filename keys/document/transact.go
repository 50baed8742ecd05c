package document

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/varve-db/varve/kv/changes"
	"github.com/varve-db/varve/kv/txn"
)

// transactionBytes is the size from which long work goes on in another transaction.
const transactionBytes = 2 << 20

// Transact runs change as one transaction on a collection. It creates the collection if change
// writes to it. The caller bounds the size of the transaction. Within a Transaction, it is a step of that.
// Outside, change runs again after ErrClaimed, and its earlier writes are dropped.
func (s *Store) Transact(ctx context.Context, name string, change func(*Writer) error) error {
	if err := CheckName(name); err != nil {
		return err
	}
	if t := transactionIn(ctx); t != nil {
		return t.write(ctx, name, change)
	}
	for {
		err := s.transactPlain(ctx, name, change)
		met, claimed := errors.AsType[claimedError](err)
		if !claimed {
			return err
		}
		if err := met.claim.await(ctx); err != nil {
			return err
		}
	}
}

func (s *Store) transactPlain(ctx context.Context, name string, change func(*Writer) error) error {
	defer s.running.end(s.running.begin(s.options.Now))
	for {
		known := s.cached(name)
		var w *Writer
		err := s.update(ctx, name, known.lane, func(tx *txn.Tx) (err error) {
			if w, err = s.begin(ctx, tx, name, known); err != nil {
				return err
			}
			w.role.plain = true
			if err := change(w); err != nil {
				return err
			}
			return w.finish(ctx)
		})
		if s.follow(name, known, err) {
			continue
		}
		if err == nil {
			w.committed()
		}
		return err
	}
}

// transactExisting is Transact for a change that must not create the collection.
func (s *Store) transactExisting(ctx context.Context, name string, change func(*Writer) error) error {
	return s.Transact(ctx, name, func(w *Writer) error {
		if w.creates {
			return noCollection(name)
		}
		return change(w)
	})
}

func (s *Store) begin(ctx context.Context, tx *txn.Tx, name string, known *cache) (*Writer, error) {
	c, err := s.load(tx, name, known)
	if err != nil {
		return nil, err
	}
	w := &Writer{collection: c, tx: tx, now: s.options.Now(), interrupted: ctx.Err, creates: c.id == 0}
	switch {
	case c.undefined != nil:
		return nil, c.undefined
	case c.uncounted:
		c.state, err = c.recount(ctx)
		c.uncounted, w.changed = false, true
	case w.creates:
		c.id, err = s.nextID(tx)
	}
	return w, err
}

func (s *Store) nextID(tx *txn.Tx) (uint64, error) {
	var last uint64
	row, err := tx.Get(lastIDKey)
	if err == nil {
		last, err = decodeNumber(row)
	}
	if err != nil && !isLost(err) {
		return 0, fmt.Errorf("create a collection: %w", err)
	}
	return s.above(last), nil
}

// finish writes what the documents of the transaction share.
func (w *Writer) finish(ctx context.Context) (err error) {
	if !w.changed {
		return nil
	}
	if w.creates {
		w.tx.Set(lastIDKey, encodeNumber(w.id))
		w.tx.Set(nameKey(w.name), encodeNumber(w.id))
		if err := w.declare(w.definition.declaration); err != nil {
			return err
		}
	}
	if w.uncounted {
		if w.state, err = w.recount(ctx); err != nil {
			return err
		}
	}
	if err := w.logEvents(); err != nil {
		return err
	}
	w.tx.Set(rowKey(w.id, kindState), w.state.encode())
	return nil
}

func (w *Writer) logEvents() error {
	if len(w.events.payloads) == 0 {
		return nil
	}
	w.events.compress()
	log := changeLog(w.id)
	if _, err := log.Append(w.tx, w.now, w.events.payloads...); err != nil {
		return err
	}
	// Run trims by age. A fast writer would outrun it, so it trims by size itself.
	before, step := w.state.logged, uint64(w.store.changeLimits().Bytes/16+1)
	if w.state.logged += uint64(w.events.bytes); before/step == w.state.logged/step {
		return nil
	}
	return log.Trim(w.tx, w.store.expiryTime(), w.store.changeLimits())
}

// SetChangeLimits replaces Options.ChangesAge and Options.ChangesBytes.
func (s *Store) SetChangeLimits(age time.Duration, bytes int64) {
	s.keepChanges.Store(&changes.Limits{Age: age, Bytes: bytes})
}

func (s *Store) changeLimits() changes.Limits {
	if set := s.keepChanges.Load(); set != nil {
		return *set
	}
	return changes.Limits{Age: s.options.ChangesAge, Bytes: s.options.ChangesBytes}
}

func (w *Writer) committed() {
	if w.creates && w.changed {
		w.store.remember(w.name, w.id)
	}
	w.store.metrics.written.Add(float64(w.tally.written))
	w.store.metrics.deleted.Add(float64(w.tally.deleted))
	w.store.metrics.invalid.Add(float64(w.tally.invalid))
}

// declare replaces the definition.
func (w *Writer) declare(d declaration) error {
	if w.definition == emptyDefinition && d.Collation != nil {
		if err := w.copyCollation(d); err != nil {
			return err
		}
	}
	row, err := encodeRecord(d)
	if err != nil {
		return err
	}
	if w.definition, err = decodeDefinition(row); err != nil {
		return err
	}
	w.tx.Set(rowKey(w.id, kindDefinition), row)
	w.state.fit(w.definition)
	w.cache.definition.Store(w.definition) // its hash keeps it from use if the transaction fails
	w.changed, w.edits = true, nil
	return nil
}
