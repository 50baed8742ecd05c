package member

import (
	"encoding/json"
	"fmt"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// beganKey, N | "began", holds a Beginning in JSON. Members copy it with the store, and a further shard
// takes that of the first.
var beganKey = keyspace.AppendString([]byte{keyspace.Node}, "began")

// Beginning says how a store was begun. One that a release without forwarding began has none.
type Beginning struct {
	// Agent says that the store has only ever been served by an agent.
	Agent bool `json:"agent,omitempty"`
}

// ReadBeginning returns nil if the store has none.
func ReadBeginning(store kv.Reader) (*Beginning, error) {
	var b *Beginning
	if err := kv.GetJSON(store, beganKey, &b); err != nil {
		return nil, fmt.Errorf("read how the store was begun: %w", err)
	}
	return b, nil
}

// WriteBeginning stores b, or removes the row for nil.
func WriteBeginning(store kv.Store, b *Beginning) error {
	var batch kv.Batch
	batch.UseReserve()
	if b == nil {
		batch.Delete(beganKey)
	} else {
		row, err := json.Marshal(b)
		if err != nil {
			return err
		}
		batch.Set(beganKey, row)
	}
	if err := store.Apply(&batch, kv.Sync); err != nil {
		return fmt.Errorf("store how the store was begun: %w", err)
	}
	return nil
}
