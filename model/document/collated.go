package document

import (
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/model/document/collation"
	"github.com/varve-db/varve/model/document/indexkey"
	"github.com/varve-db/varve/model/document/value"
)

// incompatibleCollation is MongoDB's code IncompatibleCollationVersion.
const incompatibleCollation = 161

// collationFor returns the collation of an operation: the given one, or else the collection's default.
func (c *collection) collationFor(given bson.Raw) (*collation.Collation, error) {
	if c.definition.foreign != nil {
		return nil, c.definition.foreign
	}
	if value.Len(given) == 0 {
		return c.definition.collation, nil
	}
	return collation.Parse(given)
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
	d.Tables = collation.Tables
	return w.extend("a collation")
}

// checkTables returns an error if stored keys were made with other tables than this program has.
// Lookups would miss them, and a unique index would take duplicates.
func (d *declaration) checkTables() error {
	advice := "dump the collection with the version that wrote it, and restore it"
	if d.Collation == nil {
		advice = "drop its indexes that have a collation, and create them again"
	}
	collated := d.Collation != nil || slices.ContainsFunc(d.Indexes, func(x declaredIndex) bool { return x.Collation != nil })
	if !collated || d.Tables == collation.Tables {
		return nil
	}
	return value.Errorf(incompatibleCollation, "", "the collection has keys of the collation tables %q, and this version has %q: %s",
		d.Tables, collation.Tables, advice)
}
