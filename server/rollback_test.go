package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/copied"
	"github.com/varve-db/varve/server/config"
)

// volumeSnapshot copies a stopped node's directory so that no start can tell the copy from it.
func volumeSnapshot(t *testing.T, dir string) string {
	t.Helper()
	to, mark := t.TempDir(), filepath.Join(config.StoreFolder, copied.File)
	if err := os.CopyFS(to, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(to, mark)); err != nil {
		t.Fatal(err)
	}
	if err := os.Link(filepath.Join(dir, mark), filepath.Join(to, mark)); err != nil {
		t.Skipf("the file system has no hard links: %v", err)
	}
	return to
}

func TestARolledBackVolumeKeepsTheBackupOfItsLostWrites(t *testing.T) {
	dir, repository, now := t.TempDir(), t.TempDir(), running()
	set := func(c *config.Config, o *Options) {
		c.Backup = config.Backup{To: repository, Keep: 1}
		o.Now = now
	}
	// backUp also returns the gaps after the backup, which has read the repository.
	backUp := func(n *testNode) (string, []gap.Gap) {
		var made backup.Result
		var listed struct{ Gaps []gap.Gap }
		n.do("POST", "/api/v1/admin/backup", "").data(t, &made)
		n.get("/api/v1/gaps").data(t, &listed)
		return made.Name, listed.Gaps
	}
	n := startFull(t, dir, set)
	backUp(n)
	n.stop()
	older := volumeSnapshot(t, dir)

	n = startFull(t, dir, set)
	n.do("POST", "/api/v1/import/prometheus", "lost 1\n").want(t, "a write", 204, "")
	lost, gaps := backUp(n)
	if len(gaps) > 0 {
		t.Fatalf("a restart lists %+v", gaps)
	}
	n.stop()

	n = startFull(t, older, set)
	if _, gaps = backUp(n); len(gaps) != 1 || !strings.Contains(gaps[0].Advice, lost) {
		t.Fatalf("want a gap that names %s, got %+v", lost, gaps)
	}
	n.get("/api/v1/query?query=lost").want(t, "a query", 200, "was rolled back")
	n.get("/api/v1/status/health").want(t, "the status", 200, "was rolled back")
	n.do("DELETE", "/api/v1/admin/gaps/"+gaps[0].ID, "").want(t, "forget the gap", 200, "")
	n.stop()

	n = startFull(t, older, set)
	if _, gaps = backUp(n); len(gaps) > 0 {
		t.Errorf("the forgotten gap is back: %+v", gaps)
	}
	var list struct{ Backups []backup.Entry }
	n.get("/api/v1/admin/backup/list").data(t, &list)
	if len(list.Backups) != 2 || list.Backups[0].Name != lost {
		t.Errorf("want %s and the newest backup, got %+v", lost, list.Backups)
	}
}
