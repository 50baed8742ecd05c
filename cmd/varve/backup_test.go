package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varve-db/varve/server/config"
)

func TestRestoreIfEmptyLeavesAStoreAlone(t *testing.T) {
	folder := t.TempDir()
	args := []string{"restore", "--if-empty", "--from=" + t.TempDir(), "--storage.path=" + folder}
	if code, _, errs := ask(t, args...); code != exitFailed || !strings.Contains(errs, "has no backup") {
		t.Errorf("into an empty folder: %d, %s", code, errs)
	}
	if err := os.Mkdir(filepath.Join(folder, config.StoreFolder), 0o750); err != nil {
		t.Fatal(err)
	}
	if code, _, errs := ask(t, args...); code != exitOK || !strings.Contains(errs, "nothing is restored") {
		t.Errorf("into a store: %d, %s", code, errs)
	}
}
