package directory

import (
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/kv"
)

// StoreFirst gives the store of a new shard its first map.
func StoreFirst(store kv.Store, m *placement.Map) error {
	var b kv.Batch
	b.Set(Key(KindMap), m.Encode())
	return store.Apply(&b, kv.Sync)
}
