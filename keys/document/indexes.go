package document

import (
	"bytes"
	"context"
	"errors"
	"reflect"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/document/value"
	"github.com/varve-db/varve/kv/keyspace"
)

// indexBuildAborted is MongoDB's code for a build whose index was dropped.
const indexBuildAborted = 276

// ambiguousIndexKeys is MongoDB's code for keys that several indexes have.
const ambiguousIndexKeys = 181

// Created says what CreateIndexes did.
type Created struct {
	// Names has one name for each index that was asked for.
	Names []string `json:"names" bson:"names"`
	// Before and After count the collection's indexes.
	Before        int  `json:"before" bson:"before"`
	After         int  `json:"after" bson:"after"`
	NewCollection bool `json:"new_collection" bson:"new_collection"`
}

// CreateIndexes declares indexes. One that exists already is no error. Writes go on while they
// are built. With wait it builds them itself, and removes its new ones if one fails. Without it,
// or when ctx ends, Run builds them, and a failed one stays listed with its error.
func (s *Store) CreateIndexes(ctx context.Context, name string, indexes []Index, wait bool) (Created, error) {
	var created Created
	var added []uint32
	err := s.Transact(ctx, name, func(w *Writer) error {
		d := w.definition.edit()
		created = Created{Before: len(d.Indexes) + 1, NewCollection: w.creates}
		for _, given := range indexes {
			if given.Collation == nil {
				given.Collation = d.Collation
			}
			x, err := compileIndex(given, w.definition.oldTables)
			if err != nil {
				return err
			}
			known, err := w.addIndex(&d, x)
			if err != nil {
				return err
			}
			created.Names = append(created.Names, known)
		}
		for id := w.definition.LastIndex + 1; id <= d.LastIndex; id++ {
			added = append(added, id)
		}
		if created.After = len(d.Indexes) + 1; len(added) == 0 && !w.creates {
			return nil
		}
		return w.declare(d)
	})
	if err != nil {
		return Created{}, err
	}
	defer sleep.Wake(s.work)
	for done := !wait; !done && err == nil; {
		done, err = s.buildNamed(ctx, name, created.Names, added)
	}
	return created, err
}

// addIndex adds an index to d unless it is there, and returns its name.
func (w *Writer) addIndex(d *declaration, x *index) (string, error) {
	if idIndex.isNamedBy(value.Document(x.Keys)) {
		if x.Sparse || x.Partial != nil || x.Hidden {
			return "", value.Errorf(invalidIndexOption, "key", "the index of _id is not sparse, partial or hidden")
		}
		if !bytes.Equal(x.Collation, d.Collation) {
			return "", value.Errorf(value.BadValue, "collation", "the index of _id has the collation of its collection")
		}
		return idIndex.Name, nil
	}
	d.Indexes = slices.DeleteFunc(d.Indexes, func(old declaredIndex) bool { return old.Failure != nil && old.Name == x.Name })
	for _, old := range append([]declaredIndex{{Index: idIndex}}, d.Indexes...) {
		same := old.isNamedBy(value.Document(x.Keys)) && old.Unique == x.Unique && old.Sparse == x.Sparse &&
			bytes.Equal(old.Partial, x.Partial) && bytes.Equal(old.Collation, x.Collation)
		switch {
		case same && old.Name == x.Name && old.Hidden == x.Hidden && reflect.DeepEqual(old.ExpireAfterSeconds, x.ExpireAfterSeconds):
			return x.Name, nil
		case same && old.Failure == nil:
			return "", value.Errorf(value.IndexOptionsConflict, "", "an equivalent index exists with another name, time to live or value of hidden: %s", cutJSON(old.Spec()))
		case old.Name == x.Name:
			return "", value.Errorf(value.IndexKeySpecsConflict, "", "an index with this name has other keys or options: %s", cutJSON(old.Spec()))
		}
	}
	switch {
	case len(d.Indexes)+1 >= IndexesMax:
		return "", cannotCreate("", "a collection has at most %d indexes", IndexesMax)
	case x.Unique && slices.ContainsFunc(w.definition.migrations, x.changedBy):
		return "", cannotCreate("unique", "a running migration changes the fields of %s; create it when that has ended", x.Name)
	}
	if x.Collation != nil {
		if err := w.useCollation(d); err != nil {
			return "", err
		}
	}
	d.LastIndex++
	declared := declaredIndex{ID: d.LastIndex, Index: x.Index}
	if w.state.documents > 0 {
		declared.Build = w.beginPass()
	}
	d.Indexes = append(d.Indexes, declared)
	return x.Name, nil
}

// buildNamed takes one step for the named indexes, and reports whether all are ready. If one has
// failed, it removes the added ones and returns the failure.
func (s *Store) buildNamed(ctx context.Context, name string, names []string, added []uint32) (done bool, err error) {
	var failure error
	err = s.transactExisting(ctx, name, func(w *Writer) error {
		building := -1
		for _, wanted := range names {
			at := slices.IndexFunc(w.definition.indexes, func(x *index) bool { return x.Name == wanted })
			switch {
			case wanted == idIndex.Name:
			case at < 0:
				return value.Errorf(indexBuildAborted, "", "the index %s was dropped while it was built", wanted)
			case w.definition.indexes[at].Failure != nil:
				recorded := w.definition.indexes[at].Failure
				failure = value.Errorf(recorded.Code, "", "%s", recorded.Message)
				return w.dropIndexes(func(x declaredIndex) bool { return slices.Contains(added, x.ID) })
			case w.definition.indexes[at].Build != nil:
				building = at
			}
		}
		if done = building < 0; done {
			return nil
		}
		return w.build(ctx, building)
	})
	if err != nil {
		return false, err
	}
	return done, failure
}

// DropIndex removes the index with a name or with keys. "*" removes all but that of _id.
func (s *Store) DropIndex(ctx context.Context, name string, which bson.RawValue) error {
	if err := checkValue(which, "index"); err != nil {
		return err
	}
	return s.transactExisting(ctx, name, func(w *Writer) error {
		if value.Text(value.FromRaw(which)) == "*" {
			return w.dropIndexes(func(declaredIndex) bool { return true })
		}
		at, err := w.findIndex(value.FromRaw(which))
		if err != nil {
			return err
		}
		id := w.definition.Indexes[at].ID
		return w.dropIndexes(func(x declaredIndex) bool { return x.ID == id })
	})
}

// SetExpiry gives an index of one field a time to live, or another one.
func (s *Store) SetExpiry(ctx context.Context, name string, which bson.RawValue, seconds int64) error {
	if err := checkValue(which, "index"); err != nil {
		return err
	}
	return s.transactExisting(ctx, name, func(w *Writer) error {
		at, err := w.findIndex(value.FromRaw(which))
		if err != nil {
			return err
		}
		d := w.definition.edit()
		d.Indexes[at].ExpireAfterSeconds = &seconds
		if _, err := compileIndex(d.Indexes[at].Index, w.definition.oldTables); err != nil {
			return err
		}
		return w.declare(d)
	})
}

// SetHidden hides an index from queries, or shows it again. It reports whether it was hidden.
func (s *Store) SetHidden(ctx context.Context, name string, which bson.RawValue, hidden bool) (was bool, err error) {
	if err := checkValue(which, "index"); err != nil {
		return false, err
	}
	if idIndex.isNamedBy(value.FromRaw(which)) {
		return false, value.Errorf(value.BadValue, "index", "the index of _id cannot be hidden")
	}
	err = s.transactExisting(ctx, name, func(w *Writer) error {
		at, err := w.findIndex(value.FromRaw(which))
		if err != nil {
			return err
		}
		d := w.definition.edit()
		was = d.Indexes[at].Hidden
		if was == hidden {
			return nil
		}
		d.Indexes[at].Hidden = hidden
		return w.declare(d)
	})
	return was, err
}

func (w *Writer) findIndex(which value.Value) (int, error) {
	named := func(x declaredIndex) bool { return x.isNamedBy(which) }
	at := slices.IndexFunc(w.definition.Indexes, named)
	switch {
	case idIndex.isNamedBy(which):
		return 0, value.Errorf(value.InvalidOptions, "index", "the index of _id cannot be dropped or changed")
	case at < 0:
		return 0, value.Errorf(value.IndexNotFound, "index", "index not found: %s has none with the name or keys %s", w.name, value.Brief(which))
	case slices.ContainsFunc(w.definition.Indexes[at+1:], named):
		return 0, value.Errorf(ambiguousIndexKeys, "index", "several indexes have the keys %s; give the name", value.Brief(which))
	}
	return at, nil
}

func (w *Writer) dropIndexes(drop func(declaredIndex) bool) error {
	d := w.definition.edit()
	for i, x := range d.Indexes {
		if drop(x) {
			w.deleteEntries(i)
		}
	}
	d.Indexes = slices.DeleteFunc(d.Indexes, drop)
	return w.declare(d)
}

func (w *Writer) deleteEntries(position int) {
	prefix := indexPrefix(w.id, w.definition.Indexes[position].ID)
	w.tx.DeleteRange(prefix, keyspace.PrefixEnd(prefix))
	w.tx.Garbage(prefix, int(w.state.indexes[position].bytes))
}

// build adds the entries of the next documents to an index.
func (w *Writer) build(ctx context.Context, position int) error {
	if w.definition.foreign != nil {
		return w.definition.foreign
	}
	x, d := w.definition.indexes[position], w.definition.edit()
	var edit indexEdit
	progress, ended, err := w.advance(ctx, *x.Build, func(id []byte, stored Document) error {
		if err := w.prepare(&edit, x, id, nil, stored.Body); err != nil {
			return err
		}
		w.apply(&edit, position, id)
		return nil
	})
	switch declared := &d.Indexes[position]; {
	case value.AsError(err) != nil:
		declared.Build, declared.Failure = nil, &buildFailure{value.AsError(err).Code, err.Error()}
		w.deleteEntries(position)
	case err != nil:
		return err
	case ended:
		declared.Build = nil
	default:
		declared.Build = &progress
	}
	return w.declare(d)
}

func (w *Writer) beginPass() *pass {
	return &pass{Last: slices.Clone(w.state.ceiling), Total: w.state.documents}
}

// advance visits the next documents of a pass, and reports whether that has ended.
func (w *Writer) advance(ctx context.Context, p pass, visit func(id []byte, stored Document) error) (_ pass, ended bool, _ error) {
	const readBytesMax = 4 * transactionBytes
	var failure error
	var done []byte
	count, read := 0, 0
	ended = true
	_, err := w.walk(ctx, p.Done, p.Last, func(id []byte, stored Document) bool {
		if count == stepDocumentsMax || read > readBytesMax || count > 0 && w.overdue() {
			ended = false
			return false
		}
		failure = visit(id, stored)
		if count > 0 && errors.Is(failure, ErrClaimed) { // the next step begins with this document, and waits
			failure, ended = nil, false
			return false
		}
		done, count, read = append(done[:0], id...), count+1, read+len(stored.Body)
		return failure == nil
	})
	p.Done, p.Seen = done, p.Seen+int64(count)
	return p, ended, errors.Join(err, failure)
}
