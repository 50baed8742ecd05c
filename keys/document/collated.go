package document

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/keys/document/collation"
	"github.com/varve-db/varve/keys/document/indexkey"
	"github.com/varve-db/varve/keys/document/value"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// incompatibleCollation is MongoDB's code IncompatibleCollationVersion.
const incompatibleCollation = 161

// collationFor returns the collation of an operation: the given one, or else the collection's default.
// It has the tables of the collection's keys, so a scan and an index agree.
func (c *collection) collationFor(given bson.Raw) (*collation.Collation, error) {
	if c.definition.foreign != nil {
		return nil, c.definition.foreign
	}
	if value.Len(given) == 0 {
		return c.definition.collation, nil
	}
	by, err := collation.Parse(given)
	return by.WithOldTables(c.definition.oldTables), err
}

// idKey returns the key of the document with an id.
func (c *collection) idKey(id value.Value) []byte {
	return indexkey.AppendCollated(nil, id, false, c.definition.collation)
}

// recoverCollation reads the copy of the default collation, for a collection whose definition is lost.
func (c *collection) recoverCollation() error {
	row, err := c.reader.Get(rowKey(c.id, kindCollation))
	var d *definition
	if err == nil {
		d, err = decodeDefinition(row)
	}
	if err == nil {
		c.definition = d
	} else if !isLost(err) {
		return err
	}
	return nil
}

// useCollation records the tables with which the keys of a collection are made.
func (w *Writer) useCollation(d *declaration) error {
	if w.definition.foreign != nil {
		return w.definition.foreign
	}
	if !w.definition.collated() {
		d.Tables = w.store.tables
	}
	return nil
}

// copyCollation stores a copy of the default collation, without which no id can be found. It goes with a
// collection's first declaration, which may come from a Transaction or another collection.
func (w *Writer) copyCollation(d declaration) error {
	row, err := encodeRecord(declaration{Collation: d.Collation, Tables: d.Tables})
	if err == nil {
		w.tx.Set(rowKey(w.id, kindCollation), row)
	}
	return err
}

// collated reports whether the collection stores keys of a collation.
func (d *declaration) collated() bool {
	return d.Collation != nil || slices.ContainsFunc(d.Indexes, func(x declaredIndex) bool { return x.Collation != nil })
}

func (d *declaration) hasOldTables() bool { return d.Tables == collation.OldTables && d.collated() }

// checkTables returns an error if stored keys were made with other tables than this program has.
// Lookups would miss them, and a unique index would take duplicates.
func (d *declaration) checkTables() error {
	advice := "dump the collection with the version that wrote it, and restore it"
	if d.Collation == nil {
		advice = "drop its indexes that have a collation, and create them again"
	}
	if !d.collated() || d.Tables == collation.Tables || d.Tables == collation.OldTables {
		return nil
	}
	return value.Errorf(incompatibleCollation, "", "the collection has keys of the collation tables %q, and this version has %q: %s",
		d.Tables, collation.Tables, advice)
}

// Findings names the collections of this shard that compare by collation.OldTables.
func (s *Store) Findings(ctx context.Context) []health.Finding {
	const namesMax = 10
	names := s.withOldTables(ctx)
	if len(names) == 0 {
		return nil
	}
	if len(names) > namesMax {
		names = append(names[:namesMax], fmt.Sprintf("and %d more", len(names)-namesMax))
	}
	return []health.Finding{{
		Part: "keys", Kind: "old-collation-tables", Severity: health.Warning,
		Text: "These collections have the collation tables of 0.3.0, which differ from MongoDB's on rare characters: " +
			strings.Join(names, ", ") + ".",
		Advice: "Renew each collection. See docs/keys/COLLATIONS.md#renew-the-tables",
	}}
}

// withOldTables passes over rows that it cannot read. Damage has findings of its own.
func (s *Store) withOldTables(ctx context.Context) (names []string) {
	rows, prefix := s.rows.Rows(), nameKey("")
	_ = kv.Walk(rows, prefix, keyspace.PrefixEnd(prefix), func([]byte, error) {}, func(key, row []byte) bool {
		id, err := decodeNumber(row)
		if err == nil {
			row, err = rows.Get(rowKey(id, kindDefinition))
		}
		if err == nil && bytes.Contains(row, []byte(collation.OldTables)) { // Most rows need no decoding.
			var d declaration
			if name := string(key[len(prefix):]); decodeRecord(row, &d) == nil && d.hasOldTables() && s.serves(name) == nil {
				names = append(names, name)
			}
		}
		return ctx.Err() == nil
	})
	return names
}
