package strong

import (
	"reflect"
	"testing"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/memkv"
)

func TestAFollowerTellsOverwrittenKeysFromDeletedRows(t *testing.T) {
	row := func(family, name byte) []byte { return []byte{family, name} }
	overwritten, deleted, document := row(keyspace.Generic, 'a'), row(keyspace.Generic, 'b'), row(keyspace.Documents, 'c')
	m := &machine{base: memkv.New(memkv.Options{})}
	var before kv.Batch
	for _, key := range [][]byte{overwritten, deleted, document} {
		before.Set(key, make([]byte, 98))
	}
	if err := m.base.Apply(&before, kv.NoSync); err != nil {
		t.Fatal(err)
	}
	m.batch.Set(overwritten, make([]byte, 38))
	m.batch.Delete(deleted)
	m.batch.Set(document, make([]byte, 38))
	m.batch.Set(row(keyspace.Generic, 'n'), []byte("new"))

	want := []garbage{{key: overwritten, size: 100, newSize: 40}, {key: deleted, size: 100}, {key: document, size: 100}}
	if got := m.replaced(&log.Entry{}); !reflect.DeepEqual(got, want) {
		t.Errorf("a follower reports %+v, want %+v", got, want)
	}
	if got := m.replaced(&log.Entry{Mine: true}); got != nil {
		t.Errorf("the leader reports %+v, which the write has reported already", got)
	}
}
