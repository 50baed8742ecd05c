package retain

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
)

func TestWhatTheOldestReleasesLeftOutdatedGoesOnce(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, outdated := range []bool{false, true} {
		dir := t.TempDir()
		store, err := OpenStore(dir, pebblekv.Options{Reserve: -1})
		must(err)
		var b kv.Batch
		b.Set(historyKey, []byte("{}"))
		must(errors.Join(store.Apply(&b, kv.Sync), store.Close()))
		opening, _ := lastOpening(dir)
		if outdated {
			opening = "OPTIONS-000000"
		}
		for name, text := range map[string]string{"FORMAT": `{"format":1}`, openedFile: opening, noteFile: opening + "\nnote"} {
			must(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}

		for i := range 3 {
			store, err := OpenStore(dir, pebblekv.Options{Reserve: -1})
			must(err)
			_, err = store.Get(historyKey)
			kept := !outdated || i > 0
			if (err == nil) != kept || (string(ReadNote(dir)) == "note") != kept {
				t.Errorf("outdated %t, opening %d: the note is %q, and the history %v", outdated, i, ReadNote(dir), err)
			}
			must(errors.Join(store.Apply(&b, kv.Sync), WriteNote(dir, []byte("note")), store.Close()))
		}
	}
}
