package tsdb

import (
	"context"
	"testing"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/memkv"
)

// TestCheckKnowsReservedFamilies has rows that a later version may write.
func TestCheckKnowsReservedFamilies(t *testing.T) {
	store := memkv.New(memkv.Options{})
	defer store.Close()
	var batch kv.Batch
	reserved := []byte{keyspace.Replicated, keyspace.Rules, keyspace.Catalog, keyspace.Elections, keyspace.Alertmanager, keyspace.Structures}
	for _, family := range reserved {
		batch.Set([]byte{family, 1, 2}, []byte("x"))
	}
	if err := store.Apply(&batch, kv.Sync); err != nil {
		t.Fatal(err)
	}
	report, err := Check(context.Background(), store, CheckOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if report.Damaged != 0 || report.Rows != uint64(len(reserved)) {
		t.Errorf("%d rows, %d of them damaged: %v", report.Rows, report.Damaged, report.Damage)
	}
}
