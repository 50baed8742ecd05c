package retain

import (
	"errors"
	"testing"

	"github.com/varve-db/varve/kv/pebblekv"
)

func TestAnOlderReleaseVoidsTheNote(t *testing.T) {
	dir := t.TempDir()
	for i, want := range []string{"note", "note", "", ""} {
		open := OpenStore
		if i == 2 {
			open = pebblekv.Open
		}
		store, err := open(dir, pebblekv.Options{Reserve: -1})
		if err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			err = WriteNote(dir, []byte(want))
		}
		if err = errors.Join(err, store.Close()); err != nil || string(ReadNote(dir)) != want {
			t.Errorf("opening %d: %q, %v", i, ReadNote(dir), err)
		}
	}
}
