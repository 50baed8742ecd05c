package document

import (
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/model/document/collation"
	"github.com/varve-db/varve/model/document/indexkey"
	"github.com/varve-db/varve/model/document/value"
)

// collationFor returns the collation of an operation: the given one, or else the collection's default.
func (c *collection) collationFor(given bson.Raw) (*collation.Collation, error) {
	if value.Len(given) == 0 {
		return c.definition.collation, nil
	}
	return collation.Parse(given)
}

// idKey returns the key of the document with an id.
func (c *collection) idKey(id value.Value) []byte {
	return indexkey.AppendCollated(nil, id, false, c.definition.collation)
}
