package pebblekv

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/varve-db/varve/kv"
)

func TestColdTableTakesTwoReads(t *testing.T) {
	var reads, failing atomic.Int32
	files := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileReadAt && reads.Add(1) == failing.Load() {
			return errorfs.ErrInjected
		}
		return nil
	}))
	s, err := Open("store", Options{FS: files, Reserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	table, err := s.NewTable() // as a seal writes it, without a filter
	for i := 0; i < 10_000 && err == nil; i++ {
		err = table.Set(numbered('P', i), numbered('v', i*i))
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(table.Finish(), s.Ingest(t.Context(), []kv.Table{table}), s.Close()); err != nil {
		t.Fatal(err)
	}
	for fails, want := range []int32{2, 6} { // If the tail cannot be read, its blocks are read one by one.
		s, err := Open("store", Options{FS: files, ReadOnly: true})
		if err != nil {
			t.Fatal(err)
		}
		reads.Store(0)
		failing.Store(int32(fails))
		if _, err := s.Get(numbered('P', 20)); err != nil || reads.Load() != want {
			t.Errorf("a row took %d reads, want %d: %v", reads.Load(), want, err)
		}
		s.Close()
	}
}
