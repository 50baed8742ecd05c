package catalog

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
)

// unreadable is a store whose block around the catalog is damaged.
type unreadable struct{ *pebblekv.Store }

func (unreadable) Scan(_, _ []byte) (kv.Iterator, error) { return nil, kv.ErrCorrupt }

func TestDamageStopsOnlyAStoreThatHasACatalog(t *testing.T) {
	files := vfs.NewMem()
	for _, step := range []struct {
		name string
		do   func(*pebblekv.Store) error
		want error
	}{
		{"a new store", func(*pebblekv.Store) error { return nil }, nil},
		{"a store that has lost the fact, after a sound start", func(s *pebblekv.Store) error {
			lost := s.NoteArchive(true)
			_, err := Open(s)
			return errors.Join(lost, err)
		}, nil},
		{"after the first change", func(s *pebblekv.Store) error {
			c, err := Open(s)
			return errors.Join(err, c.Apply(Change{}, new(kv.Batch)))
		}, kv.ErrCorrupt},
	} {
		for _, restarted := range []bool{false, true} {
			store, err := pebblekv.Open("store", pebblekv.Options{FS: files, Reserve: -1})
			if err == nil && !restarted {
				err = step.do(store)
			}
			if err != nil {
				t.Fatal(err)
			}
			if _, err := Open(unreadable{store}); !errors.Is(err, step.want) {
				t.Errorf("%s, restarted %t: got %v, want %v", step.name, restarted, err, step.want)
			}
			if err := store.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}
