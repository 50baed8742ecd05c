package directory

import (
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// MarkFormat adds to the batch that stores a map the row that keeps older releases away, if they would misread the map.
func MarkFormat(m *placement.Map, b *kv.Batch) {
	if m.Scaled() {
		b.Set([]byte(keyspace.ScaledKey), nil)
	}
}

// StoreFirst gives the store of a new shard its first map.
func StoreFirst(store kv.Store, m *placement.Map) error {
	var b kv.Batch
	b.Set(Key(KindMap), m.Encode())
	MarkFormat(m, &b)
	return store.Apply(&b, kv.Sync)
}
