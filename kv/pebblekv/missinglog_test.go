package pebblekv

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv"
)

func TestMissingLog(t *testing.T) {
	plain, flushed := (*Store).Close, (*Store).CloseFlushed
	for name, c := range map[string]struct {
		runs []func(*Store) error
		lost bool
	}{
		"with rows":              {[]func(*Store) error{plain}, true},
		"after a flush":          {[]func(*Store) error{plain, flushed}, false},
		"of a run after a flush": {[]func(*Store) error{flushed, plain}, true},
	} {
		t.Run(name, func(t *testing.T) {
			dir, options := t.TempDir(), Options{Reserve: -1}
			for i, end := range c.runs {
				s, err := Open(dir, options)
				if err != nil {
					t.Fatal(err)
				}
				var b kv.Batch
				b.Set([]byte("Kkey"), []byte{byte(i)})
				if err := errors.Join(s.Apply(&b, kv.Sync), end(s)); err != nil {
					t.Fatal(err)
				}
			}
			logs, _ := filepath.Glob(filepath.Join(dir, "*.log"))
			for _, path := range logs {
				if err := os.Remove(path); err != nil {
					t.Fatal(err)
				}
			}
			found, isDamage := errors.AsType[*VerifyError](Verify(t.Context(), dir))
			if isDamage != c.lost || c.lost && !found.Lost[0].Acknowledged {
				t.Errorf("Verify finds %v", found)
			}
			s, err := Open(dir, options)
			if c.lost && errors.Is(err, kv.ErrCorrupt) && strings.Contains(err.Error(), "varve check --repair") {
				return
			}
			if c.lost || err != nil {
				t.Fatalf("Open returns %v", err)
			}
			defer s.Close()
			if value, err := s.Get([]byte("Kkey")); string(value) != "\x01" {
				t.Errorf("the last write is %q, %v", value, err)
			}
		})
	}
}

func TestCrashInAnOpeningIsNoMissingLog(t *testing.T) {
	for _, c := range []struct {
		files     string
		oldestLog uint64
		want      bool
	}{
		{"MANIFEST-000001", 0, false},
		{"OPTIONS-000003 000004.log MANIFEST-000007", 5, false},
		{"OPTIONS-000009 000004.log MANIFEST-000007", 5, true},
		{"OPTIONS-000009 000008.log MANIFEST-000007", 5, false},
		{"OPTIONS-000009 000008.log MANIFEST-000007", 10, true},
	} {
		if got := lacksLog(strings.Fields(c.files), c.oldestLog); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestOldLogsOutlastAnOpening(t *testing.T) {
	files := &keptLogs{FS: vfs.NewMem()}
	if err := errors.Join(writeWhole(files, "/000004.log", nil), files.Remove("/000004.log")); err != nil {
		t.Fatal(err)
	}
	_, before := files.Stat("/000004.log")
	files.release()
	if _, after := files.Stat("/000004.log"); before != nil || after == nil {
		t.Errorf("the log before the release: %v; after it: %v", before, after)
	}
}

// sizeless is a file system without a limit, such as tmpfs with size=0.
type sizeless struct{ vfs.FS }

func (sizeless) GetDiskUsage(string) (vfs.DiskUsage, error) { return vfs.DiskUsage{}, nil }

func TestFileSystemWithoutSize(t *testing.T) {
	s, err := Open("store", Options{FS: sizeless{vfs.NewMem()}})
	if err != nil {
		t.Fatal(err)
	}
	var b kv.Batch
	b.Set([]byte("Kkey"), nil)
	if err := errors.Join(s.Apply(&b, kv.Sync), s.Close()); err != nil {
		t.Error(err)
	}
}
