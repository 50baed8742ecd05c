package server

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/offline"
)

func TestAServerListsItsBackupsAndMarksBrokenOnes(t *testing.T) {
	repository, now := t.TempDir(), running()
	n := startFull(t, t.TempDir(), func(c *config.Config, o *Options) {
		c.Backup.To = repository
		o.Now = now
	})
	first := lastBackup(n, "").Name
	var out bytes.Buffer
	command := backupOf(n, "", &out)
	command.JSON = false
	if err := command.ListOnServer(t.Context()); err != nil || !strings.HasPrefix(out.String(), first) || strings.Contains(out.String(), "BROKEN") {
		t.Fatalf("%s, %v", &out, err)
	}
	if err := os.RemoveAll(filepath.Join(repository, "objects")); err != nil {
		t.Fatal(err)
	}
	direct := offline.Backups{Repository: offline.Repository{Where: repository}, Console: command.Console}
	out.Reset()
	for _, err := range []error{command.ListOnServer(t.Context()), direct.List(t.Context())} {
		if err == nil || strings.Count(out.String(), "BROKEN: of its") != 2 {
			t.Errorf("%s, %v", &out, err)
		}
	}
	eventually(t, "the status and the metric", func() string {
		// The survey that follows the backup may have begun before the removal, and end after the list above.
		if err := command.ListOnServer(t.Context()); err == nil {
			return "the list has no broken backup"
		}
		text := n.get("/api/v1/status/backup").body + n.get("/metrics").body
		if strings.Contains(text, "1 backup cannot be restored") && strings.Contains(text, "varve_backup_broken 1") {
			return ""
		}
		return text[:min(len(text), 500)]
	})
}
