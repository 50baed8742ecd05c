package pebblekv

import (
	"github.com/cockroachdb/pebble/v2"

	"github.com/varve-db/varve/kv/keyspace"
)

// EndTablesAt has the engine end its tables of partitions at some keys. Next returns the first of them behind a key, or
// nil. Flushes and compactions call it, so it must not use the store.
func (s *Store) EndTablesAt(next func(key []byte) []byte) { s.border.Store(&next) }

// spanOf is family with the keys of EndTablesAt.
func (c *cutting) spanOf(key []byte) (pebble.SpanPolicy, []byte, error) {
	policy, end, err := family(key)
	if next := c.border.Load(); next != nil && len(key) > 0 && key[0] == keyspace.Partitions {
		if border := (*next)(key); border != nil {
			end = border
		}
	}
	return policy, end, err
}
