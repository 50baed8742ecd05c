package server

import (
	"bytes"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/offline"
)

// TestOldFolderIsNotLostSilently backs up a folder of 400 days ago, restores it and
// serves it with default settings. The restore and both dry runs say what expires.
func TestOldFolderIsNotLostSilently(t *testing.T) {
	const age = 400 * 24 * time.Hour
	folder := t.TempDir()
	n := startFull(t, folder, func(c *config.Config, o *Options) {
		c.Web.EnableAdminAPI = true
		o.Now = func() time.Time { return noon.Add(-age) }
	})
	n.write("/api/v1/write", writeRequest(t, "a", noon.Add(-age), 100)).want(t, "write", 204, "")
	n.do("POST", "/api/v1/admin/tsdb/seal", "").want(t, "seal", 200, "")
	random := n.options.Random
	n.stop()

	var out bytes.Buffer
	where := offline.Repository{Where: t.TempDir()}
	now := func() time.Time { return noon }
	saving := offline.Backup{Repository: where, Console: offline.Console{Out: io.Discard, Progress: io.Discard}, Path: folder}
	saving.Options.Now, saving.Options.Random = now, random
	if err := saving.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	again := filepath.Join(t.TempDir(), "again")
	if err := (offline.Restore{Repository: where, Console: offline.Console{Out: &out, Progress: io.Discard}, Name: backup.Latest, Path: again, Random: random, Now: now}).Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	if text := out.String(); !strings.Contains(text, "retention.time=") {
		t.Errorf("the restore says\n%s", text)
	}
	c := config.Defaults()
	c.Storage.Path = again
	out.Reset()
	if err := (offline.RetentionPreview{Config: c, Now: now, Out: &out}).Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	first, later, found := strings.Cut(out.String(), "To keep them set retention.time")
	if !found || !strings.Contains(first, "(all others)  0 ") || !strings.Contains(later, "as of "+noon.Add(24*time.Hour).UTC().Format(time.RFC3339)) || !strings.Contains(later, "(all others)  1 ") {
		t.Errorf("the dry run says\n%s", out.String())
	}
	served := startFull(t, again, nil)
	answer := served.do("POST", "/api/v1/admin/retention/dry_run", "")
	answer.want(t, "dry run", 200, `"later":{"asOf":`)
	if _, later, _ := strings.Cut(answer.body, `"later"`); !strings.Contains(later, `"partitions":1`) {
		t.Errorf("the server's dry run says %s", answer.body)
	}
	served.stop()
}
