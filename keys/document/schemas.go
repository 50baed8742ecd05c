package document

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/document/expr"
	"github.com/varve-db/varve/keys/document/schema"
	"github.com/varve-db/varve/keys/document/value"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

const (
	schemasKeptMax = 100
	pendingMax     = 16
	// dialect marks the validators and migrations that follow MongoDB.
	dialect = 1
	// dialectStandard marks a validator that follows JSON Schema. 0.3.0 reads it as dialect.
	dialectStandard = 2
	// standardMark ends the $comment of a validator outside the store that has another dialect than MongoDB's.
	standardMark = "[follows JSON Schema]"
)

// Schema is one version of the rules for a collection's documents.
type Schema struct {
	// Version counts from 1. For SetSchema it is 0, or the version that the schema has to get.
	Version uint32 `json:"version" bson:"version"`
	// Validator is a filter that documents have to match. It may hold a JSON Schema under
	// $jsonSchema. nil takes all documents.
	Validator bson.Raw `json:"validator,omitempty" bson:"validator,omitempty"`
	// Warn stores invalid documents, and returns a warning.
	Warn bool `json:"warn" bson:"warn"`
	// Moderate lets a document that was invalid be updated to another invalid one.
	Moderate bool `json:"moderate" bson:"moderate"`
	// Off keeps the validator, and checks nothing.
	Off bool `json:"off,omitempty" bson:"off,omitempty"`
	// Migration is an update pipeline for the documents that exist.
	Migration []bson.Raw `json:"migration,omitempty" bson:"migration,omitempty"`
	Time      time.Time  `json:"time" bson:"time"`
	// Standard tells SetSchema that the $jsonSchema of Validator follows JSON Schema and not MongoDB.
	Standard bool `json:"-" bson:"-"`
	// Dialect is 0 if 0.2.0 has stored the validator, which then keeps its meaning. The store sets it.
	Dialect uint32 `json:"-" bson:"dialect,omitempty"`
}

// Portable returns the validator in a form that keeps its meaning when it is declared again.
func (s *Schema) Portable() bson.Raw {
	if s.Dialect == dialect || value.Get(s.Validator, "$jsonSchema").Type == value.TypeMissing {
		return s.Validator
	}
	return withComment(s.Validator, value.Text(value.Get(s.Validator, "$comment"))+standardMark)
}

// withComment replaces the $comment of a validator. An empty one is left out.
func withComment(validator bson.Raw, comment string) bson.Raw {
	var b value.Builder
	for name, part := range value.Fields(validator) {
		if name != "$comment" {
			b.Add(name, part)
		}
	}
	if comment != "" {
		b.Add("$comment", value.String(comment))
	}
	return b.Raw()
}

// Migration reports on the rewrite of a collection's documents.
type Migration struct {
	// Version is that of the last schema with a migration.
	Version   uint32  `json:"version" bson:"version"`
	Running   bool    `json:"running" bson:"running"`
	Progress  float64 `json:"progress" bson:"progress"`
	Rewritten int64   `json:"rewritten" bson:"rewritten"`
	// Failed counts the documents that stay as they were. Error tells of the first.
	Failed int64  `json:"failed" bson:"failed"`
	Error  string `json:"error,omitempty" bson:"error,omitempty"`
}

// SetSchema adds the next version of a collection's schema. It checks later writes only. Readers
// see all documents migrated at once, and Run rewrites them.
func (s *Store) SetSchema(ctx context.Context, name string, given Schema) (uint32, error) {
	migration, err := given.compile(s.options.Now())
	if err != nil {
		return 0, err
	}
	var version uint32
	err = s.Transact(ctx, name, func(w *Writer) error {
		d := w.definition.edit()
		if err := w.addSchema(&d, given, migration); err != nil {
			return err
		}
		version = d.Schema.Version
		return w.declare(d)
	})
	if err != nil {
		return 0, err
	}
	sleep.Wake(s.work)
	return version, nil
}

// addSchema makes a compiled schema that of d, and stores it among the versions.
func (w *Writer) addSchema(d *declaration, given Schema, migration *schema.Migration) error {
	next := given
	if next.Version = 1; d.Schema != nil {
		next.Version = d.Schema.Version + 1
		if !given.Standard && bytes.Equal(next.Validator, d.Schema.Validator) {
			next.Dialect = d.Schema.Dialect
		}
	}
	if given.Version != 0 && given.Version != next.Version {
		return fmt.Errorf("%w: the next version of the schema is %d", ErrConditionFailed, next.Version)
	}
	if d.Schema = &next; migration != nil && w.state.documents > 0 {
		if err := w.addMigration(d, migration); err != nil {
			return err
		}
	}
	row, err := encodeRecord(next)
	if err != nil {
		return err
	}
	w.tx.Set(schemaKey(w.id, next.Version), row)
	if next.Version > schemasKeptMax {
		w.tx.Delete(schemaKey(w.id, next.Version-schemasKeptMax))
	}
	return nil
}

// compile checks a schema from outside, gives it its time, and returns its migration or nil.
func (s *Schema) compile(now time.Time) (*schema.Migration, error) {
	s.Time = now.UTC().Truncate(time.Millisecond)
	if err := checkDocument(s.Validator, "validator"); err != nil {
		return nil, err
	}
	if comment, marked := strings.CutSuffix(value.Text(value.Get(s.Validator, "$comment")), standardMark); marked {
		s.Validator, s.Standard = withComment(s.Validator, comment), true
	}
	s.Dialect = dialect
	if s.Standard {
		s.Dialect = dialectStandard
	}
	if _, err := schema.CompileIn(s.Validator, expr.Scope{Legacy: s.Standard}); err != nil || len(s.Migration) == 0 {
		return nil, err
	}
	if _, err := checkedArray(s.Migration, "migration"); err != nil {
		return nil, err
	}
	return schema.CompileMigration(s.Migration, expr.Scope{Now: s.Time})
}

func schemaKey(id uint64, version uint32) []byte {
	return keyspace.AppendUint32(rowKey(id, kindSchema), version)
}

// addMigration makes the migration of d's schema pending, and begins the rewrite anew.
func (w *Writer) addMigration(d *declaration, migration *schema.Migration) error {
	if len(d.Pending) == pendingMax {
		return value.Errorf(value.IllegalOperation, "migration", "%d migrations are pending; wait until they have ended", pendingMax)
	}
	for _, x := range w.definition.indexes {
		// Readers would see duplicates before the rewrite finds them.
		if x.Unique && x.Failure == nil && x.changedBy(migration) {
			return value.Errorf(value.IllegalOperation, "migration",
				"it may change the fields of the unique index %s; drop that first, and create it after the migration", x.Name)
		}
	}
	w.state.version = w.nextVersion()
	d.Pending = append(d.Pending, declaredMigration{w.state.version, d.Schema.Migration, d.Schema.Time, dialect})
	d.Rewrite, d.Migration = *w.beginPass(), Migration{Version: d.Schema.Version}
	return nil
}

// Schemas returns the last 100 versions of a collection's schema, oldest first.
func (s *Store) Schemas(ctx context.Context, name string) ([]Schema, error) {
	c, err := s.viewExisting(ctx, name)
	if err != nil {
		return nil, err
	}
	defer c.release()
	all, prefix := []Schema{}, rowKey(c.id, kindSchema)
	err = kv.Walk(c.reader, prefix, keyspace.PrefixEnd(prefix), s.damaged, func(key, row []byte) bool {
		var one Schema
		if err := decodeRecord(append([]byte{}, row...), &one); err != nil {
			s.damaged(key, err)
		} else {
			all = append(all, one)
		}
		return true
	})
	return all, err
}

// migrateSome stores the next documents as readers see them. That is no change to a client, so
// it gives no event.
func (w *Writer) migrateSome(ctx context.Context) error {
	d := w.definition.edit()
	progress, ended, err := w.advance(ctx, d.Rewrite, func(id []byte, stored Document) error {
		migrated, failure, err := w.definition.migrate(ctx, stored)
		if err != nil || migrated.Version == stored.Version {
			return err
		}
		err = w.replace(id, stored.Body, migrated)
		if isRefusal(err) { // an index cannot hold it
			failure, err = err, w.replace(id, stored.Body, Document{stored.Body, w.nextVersion()})
		}
		if err != nil {
			return err
		}
		if failure == nil {
			d.Migration.Rewritten++
		} else if d.Migration.Failed++; d.Migration.Error == "" {
			d.Migration.Error = fmt.Sprintf("document %s: %v", value.Brief(value.Get(stored.Body, idName)), failure)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if d.Rewrite = progress; ended {
		d.Pending, d.Rewrite = nil, pass{}
	}
	return w.declare(d)
}
