package offline

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/backup"
)

func TestVerifySaysThatAnOldBackupMayHaveCopiedDamage(t *testing.T) {
	for file, old := range map[string]bool{"000001.sst": true, "external.json": false} {
		var out strings.Builder
		dir := t.TempDir()
		look := Backups{Repository: Repository{Where: t.TempDir()}, Console: Console{Out: &out, Progress: io.Discard}}
		to, done, err := look.Open(true)
		if err := errors.Join(err, os.WriteFile(dir+"/"+file, []byte("{}"), 0o600)); err != nil {
			t.Fatal(err)
		}
		_, err = backup.Save(t.Context(), os.DirFS(dir), to, backup.Options{Now: time.Now, Random: func() uint64 { return 1 }})
		err = errors.Join(err, done(), look.Verify(t.Context(), backup.Latest))
		if got := out.String(); err != nil || strings.Contains(got, "varve check") != old || strings.Contains(got, "whole") == old {
			t.Errorf("%s: %v\n%s", file, err, got)
		}
	}
}
