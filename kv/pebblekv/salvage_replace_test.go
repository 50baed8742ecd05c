package pebblekv

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv"
)

// The engine logs a replacement that meets rows in memory, and a crash may come before the MANIFEST has it.
func TestSalvageRepeatsALoggedReplacement(t *testing.T) {
	batch := make([]byte, batchrepr.HeaderLen)
	batchrepr.SetSeqNum(batch, 20)
	var logged loggedRows
	logged.add(append(batch, byte(pebble.InternalKeyKindExcise), 1, 'K', 1, 'L', byte(pebble.InternalKeyKindIngestSST), 1, 7))
	deleted := deletions{left: logged.deleted}
	if !deleted.cover(&row{key: []byte("Kold"), sequence: 19}) || deleted.cover(&row{key: []byte("Kput"), sequence: logged.tables[0].sequence}) {
		t.Errorf("the log has %+v", logged)
	}
}

// A compaction takes the numbers from the new rows, so they look older than a deletion that was cut out.
func TestSalvageIgnoresDeletionsThatWereReplaced(t *testing.T) {
	files := vfs.NewMem()
	s := mustOpen(t, testDir, testOptions(t, files))
	var b kv.Batch
	b.DeleteRange([]byte("Kb"), []byte("Ky"))
	b.Set([]byte("Ka"), nil)
	b.Set([]byte("Kz"), nil)
	lower, upper := []byte("Km00000"), []byte("Kn")
	err := errors.Join(s.Apply(&b, kv.Sync), s.db.Flush(), s.Replace(t.Context(), lower, upper, tableWith(t, s, "Km", 3, "new")))
	put(t, s, kv.Sync, "Km00001", "newer")
	if err := errors.Join(err, s.db.Compact(t.Context(), lower, []byte("Km9"), false)); err != nil {
		t.Fatal(err)
	}
	want := rowsOf(t, s)
	mustClose(t, s)
	salvage(t, files)
	wantSame(t, rowsOf(t, closeAtEnd(t, mustOpen(t, testDir, testOptions(t, files)))), want)
}
