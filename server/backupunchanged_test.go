package server

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/server/config"
)

// A table rots after its backup. Only a backup that reads the table can know of that.
func TestBackupSkipsTheTablesThatItsRepositoryHolds(t *testing.T) {
	folder, repository := t.TempDir(), t.TempDir()
	n := startFull(t, folder, func(c *config.Config, _ *Options) { c.Web.EnableAdminAPI = true })
	n.importNoise(1)
	n.scrubbed()
	n.stop()
	backUp := func(to string, running, damaged bool) {
		t.Helper()
		var out bytes.Buffer
		b := backupOf(n, to, &out)
		if !running {
			b.URL = ""
		}
		if err := b.Run(t.Context()); err != nil || strings.Contains(out.String(), "has damaged data") != damaged {
			t.Fatalf("a backup, with a server: %v, of damage: %v: %v\n%s", running, damaged, err, &out)
		}
	}
	n = startFull(t, folder, nil)
	backUp(repository, true, false)
	n.stop()
	rotLargest(t, tablesOf(t, folder, "P"))
	backUp(repository, false, false)
	n = startFull(t, folder, nil)
	backUp(repository, true, false)
	backUp(t.TempDir(), true, true)
}

// rotLargest flips a bit among the samples of the largest table, which no start reads. The file keeps its time.
func rotLargest(t *testing.T, tables []string) {
	t.Helper()
	var path string
	var largest os.FileInfo
	for _, one := range tables {
		if info, err := os.Stat(one); err == nil && (largest == nil || info.Size() > largest.Size()) {
			path, largest = one, info
		}
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	text[len(text)/2] ^= 1
	if err := errors.Join(os.WriteFile(path, text, 0o600), os.Chtimes(path, time.Time{}, largest.ModTime())); err != nil {
		t.Fatal(err)
	}
}
