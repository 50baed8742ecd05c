package document

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/keys/document/indexkey"
	"github.com/varve-db/varve/keys/document/value"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/txn"
)

// Writer changes one collection within a transaction. It is valid during the function that got it.
type Writer struct {
	*collection
	tx  *txn.Tx
	now time.Time
	// interrupted returns an error once the caller of the transaction has left.
	interrupted func() error
	// creates is set if the collection has no name yet. It gets one if something is changed.
	creates bool
	changed bool
	events  eventBuffer
	tally   struct{ written, deleted, invalid, claimed int }
	role    role

	edits   []indexEdit // by index
	scratch struct{ key, row []byte }
}

// indexEdit is what one document changes in one index.
type indexEdit struct {
	prefix         []byte
	before, after  indexkey.Generator
	removed, added [][]byte
	arrays         []indexkey.Arrays
}

// Tx returns the transaction, for rows of the caller.
func (w *Writer) Tx() *txn.Tx { return w.tx }

// full reports whether long work should go on in another transaction.
func (w *Writer) full() bool { return w.tx.Size()+w.events.bytes >= transactionBytes }

// overdue is full for work that may also be slow. Its caller handles one document before it asks.
func (w *Writer) overdue() bool { return w.full() || w.store.options.Now().Sub(w.now) >= stepTimeMax }

func (w *Writer) nextVersion() uint64 {
	return max(w.state.version+1, uint64(max(w.now.UnixMicro(), 0)))
}

// replace changes the row of an id and its index entries. A nil body is no document. If it
// returns an error it has written nothing of the collection.
func (w *Writer) replace(id []byte, before bson.Raw, after Document) error {
	if w.definition.foreign != nil {
		return w.definition.foreign
	}
	if err := w.claimDocument(id, before == nil); err != nil {
		return err
	}
	if w.edits == nil {
		w.edits = make([]indexEdit, len(w.definition.indexes))
	}
	size := 0
	for i, x := range w.definition.indexes {
		if !x.covers(id) {
			continue
		}
		if err := w.prepare(&w.edits[i], x, id, before, after.Body); err != nil {
			return err
		}
		if err := w.claimEntries(&w.edits[i], x, id); err != nil {
			return err
		}
		if size += indexkey.Size(w.edits[i].added); size > indexkey.EntriesBytesMax {
			return indexkey.TooManyEntries()
		}
	}
	for i, x := range w.definition.indexes {
		if x.covers(id) {
			w.apply(&w.edits[i], i, id)
		}
	}
	w.scratch.key = append(append(w.scratch.key[:0], rowKey(w.id, kindDocument)...), id...)
	if before != nil {
		w.state.documents--
	}
	if after.Body == nil {
		w.tx.Delete(w.scratch.key)
		w.tx.Garbage(w.scratch.key, len(before))
	} else {
		w.scratch.row = encodeDocument(w.scratch.row, after)
		w.tx.Set(w.scratch.key, w.scratch.row)
		w.state.documents++
		w.state.raiseCeiling(id)
	}
	w.state.bytes += int64(len(after.Body) - len(before))
	w.state.version = max(w.state.version, after.Version)
	w.state.writes++
	w.changed = true
	return nil
}

// prepare finds the entries that change, and checks the new ones.
func (w *Writer) prepare(e *indexEdit, x *index, id []byte, before, after bson.Raw) (err error) {
	if e.prefix == nil {
		e.prefix = indexPrefix(w.id, x.ID)
	}
	if e.removed, _, err = x.entries(&e.before, before, id); err != nil {
		return fmt.Errorf("index %s: %w", x.Name, asDamage(err))
	}
	if e.added, e.arrays, err = x.entries(&e.after, after, id); err != nil {
		return value.At(err, "index "+x.Name)
	}
	e.removed, e.added = withoutCommon(e.removed, e.added)
	if err := e.after.CheckTexts(); err != nil && len(e.added) > 0 {
		return value.At(err, "index "+x.Name)
	}
	if !x.Unique {
		return nil
	}
	for _, entry := range e.added {
		w.scratch.key, _ = x.appendRow(append(w.scratch.key[:0], e.prefix...), entry, id)
		switch holder, err := w.tx.Get(w.scratch.key); {
		case err == nil && !bytes.Equal(holder, id):
			return cmp.Or(w.claimDuplicate(w.scratch.key), duplicate(w.name, x.Index, x.values(after, entry)))
		case err != nil && !errors.Is(err, kv.ErrNotFound):
			return fmt.Errorf("check the unique index %s: %w", x.Name, err)
		}
	}
	return nil
}

func (w *Writer) apply(e *indexEdit, position int, id []byte) {
	x, counters := w.definition.indexes[position], &w.state.indexes[position]
	for _, entry := range e.removed {
		w.scratch.key, _ = x.appendRow(append(w.scratch.key[:0], e.prefix...), entry, id)
		w.tx.Delete(w.scratch.key)
	}
	for _, entry := range e.added {
		var row []byte
		w.scratch.key, row = x.appendRow(append(w.scratch.key[:0], e.prefix...), entry, id)
		w.tx.Set(w.scratch.key, row)
	}
	counters.count(e.removed, -1)
	counters.count(e.added, 1)
	counters.markArrays(e.arrays)
}

// withoutCommon takes the entries that both sorted lists have out of them, in place.
func withoutCommon(a, b [][]byte) (onlyA, onlyB [][]byte) {
	if len(a) == 0 || len(b) == 0 {
		return a, b
	}
	onlyA, onlyB = a[:0], b[:0]
	for len(a) > 0 && len(b) > 0 {
		switch order := bytes.Compare(a[0], b[0]); {
		case order < 0:
			onlyA, a = append(onlyA, a[0]), a[1:]
		case order > 0:
			onlyB, b = append(onlyB, b[0]), b[1:]
		default:
			a, b = a[1:], b[1:]
		}
	}
	return append(onlyA, a...), append(onlyB, b...)
}

// values returns the values of a document that make one of its entries, by path.
func (x *index) values(doc bson.Raw, entry []byte) bson.Raw {
	var b value.Builder
	for _, f := range x.fields {
		n, found := indexkey.Length(entry, f.Descending), value.Null
		f.Path.Keys(doc, func(one value.Found) bool {
			if one.Value.Type != value.TypeMissing && bytes.Equal(f.Append(nil, one.Value), entry[:n]) {
				found = one.Value
			}
			return true
		})
		b.Add(f.Path.String(), found)
		entry = entry[n:]
	}
	return b.Raw()
}

// validate checks a document against the schema. before is nil for a new one.
func (w *Writer) validate(before, after bson.Raw, o WriteOptions) (warning, err error) {
	declared := w.definition.Schema
	if declared == nil || declared.Off || o.SkipValidation {
		return nil, nil
	}
	validator, err := w.definition.validator()
	if err != nil {
		return nil, asDamage(err)
	}
	fault := validator.Check(after, w.interrupted)
	if fault == nil || before != nil && isVerdict(fault) && validator.Tolerates(before, after, w.interrupted) {
		return nil, nil
	}
	wasInvalid := declared.Moderate && before != nil && isVerdict(validator.Check(before, w.interrupted))
	switch err := w.interrupted(); {
	case err != nil: // the checks may not have come to their end
		return nil, err
	case wasInvalid:
		return nil, nil
	case declared.Warn:
		w.tally.invalid++
		return fault, nil
	}
	return nil, fault
}

// isVerdict tells an invalid document from a check that has met a limit.
func isVerdict(err error) bool {
	e := value.AsError(err)
	return e != nil && e.Code == value.DocumentValidationFailure
}

// purge removes a damaged document. Its entries are unknown, so it searches all indexes for its id.
func (w *Writer) purge(ctx context.Context, id []byte) error {
	for _, x := range w.definition.indexes {
		prefix := indexPrefix(w.id, x.ID)
		err := kv.Walk(w.tx, prefix, keyspace.PrefixEnd(prefix), w.store.damaged, func(key, row []byte) bool {
			if bytes.Equal(row, id) || bytes.Equal(indexkey.SplitID(x.fields, key[len(prefix):]), id) {
				w.tx.Delete(key)
			}
			return ctx.Err() == nil
		})
		if err = errors.Join(err, ctx.Err()); err != nil {
			return fmt.Errorf("remove a damaged document: %w", err)
		}
	}
	w.tx.Delete(w.documentKey(id))
	w.changed, w.uncounted = true, true
	return nil
}
