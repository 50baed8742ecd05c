package copied

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestOnlyACopyChangesTheTag(t *testing.T) {
	dir, other := t.TempDir(), t.TempDir()
	if !Noticed(dir) {
		t.Skip("the file system has no times of birth")
	}
	last := ""
	expect := func(what string, step error, dir string, changes bool) {
		t.Helper()
		tag, err := Tag(dir)
		if step != nil || err != nil || (tag != last) != changes {
			t.Fatalf("after %s the tag %q is %q: %v, %v", what, last, tag, step, err)
		}
		last = tag
		time.Sleep(20 * time.Millisecond) // The kernel's clock is coarse.
	}
	expect("the first start", nil, dir, false)
	expect("a change of mode", os.Chmod(filepath.Join(dir, File), 0o400), dir, false)
	expect("a move", os.Rename(dir, dir+"2"), dir+"2", false)
	expect("a copy", os.CopyFS(other, os.DirFS(dir+"2")), other, true)
	older, err := os.ReadFile(filepath.Join(other, File))
	expect("a restart", err, other, false)
	expect("a copy in place", os.WriteFile(filepath.Join(other, File), older, 0o600), other, true)
}
