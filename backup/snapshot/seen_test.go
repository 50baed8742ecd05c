package snapshot

import (
	"testing"

	"github.com/varve-db/varve/backup"
)

func TestSeenBackupsBelongToTheirRepository(t *testing.T) {
	folder := t.TempDir()
	_, store := seenBackups(folder, backup.Location{Where: "/mnt/a"})
	if err := store([]byte("names")); err != nil {
		t.Fatal(err)
	}
	for where, want := range map[string]string{"/mnt/a": "names", "/mnt/b": ""} {
		if got, _ := seenBackups(folder, backup.Location{Where: where}); string(got) != want {
			t.Errorf("%s: %q, want %q", where, got, want)
		}
	}
}
