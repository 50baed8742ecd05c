package directory_test

import (
	"errors"
	"testing"

	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

func TestAnOlderMapDoesNotMakeAStoreForeign(t *testing.T) {
	listing := func(id string, revision uint64) *placement.Map {
		m, err := placement.Decode(placement.Initial().Encode())
		if err != nil {
			t.Fatal(err)
		}
		m.Shards[0].ID = id
		m.Revision = revision
		return m
	}
	store := memkv.New(memkv.Options{})
	var b kv.Batch
	b.Set(directory.Key(directory.KindMap), listing("new", 5).Encode())
	if err := store.Apply(&b, kv.Sync); err != nil {
		t.Fatal(err)
	}
	d, err := directory.Open(store, directory.Options{Shard: placement.First, ID: "new"})
	if err != nil {
		t.Fatal(err)
	}
	for revision, want := range map[uint64]error{4: nil, 6: directory.ErrForeign} {
		if got := d.Foreign(listing("other", revision)); !errors.Is(got, want) {
			t.Errorf("revision %d gives %v, want %v", revision, got, want)
		}
	}
}
