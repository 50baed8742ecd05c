package catalog

import (
	"errors"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/internal/fault"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/kv/pebblekv"
)

func TestAnAcknowledgedChangeSurvivesAPowerLoss(t *testing.T) {
	open := func(files vfs.FS) *Catalog {
		store, err := pebblekv.Open("store", pebblekv.Options{FS: files, Reserve: -1})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { store.Close() })
		c, err := Open(store)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	files := fault.NewCrashableFS()
	c, a, b := open(files), []Piece{{Tenant: "a"}}, []Piece{{Tenant: "b"}}
	for _, change := range []Change{{Add: a}, {Remove: a, Add: b}} {
		if err := c.Apply(change, new(kv.Batch)); err != nil {
			t.Fatal(err)
		}
		if left := open(files.CrashClone(vfs.CrashCloneCfg{})).Snapshot(); !reflect.DeepEqual(left, c.Snapshot()) {
			t.Errorf("the power loss leaves %+v, want %+v", left, c.Snapshot())
		}
	}
}

func TestAChangeThatIsNotStoredIsNotShown(t *testing.T) {
	full := errors.New("the disk is full")
	c, err := Open(memkv.New(memkv.Options{Refuse: func() error { return full }}))
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Apply(Change{Add: []Piece{{Tenant: "a"}}}, new(kv.Batch)); !errors.Is(err, full) || len(c.Snapshot().All()) > 0 {
		t.Errorf("the catalog shows %+v: %v", c.Snapshot(), err)
	}
}
