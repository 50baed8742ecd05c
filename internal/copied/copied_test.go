package copied

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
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

// A mark that the file lacks is not compared, as on a file system without that mark.
func TestEachMarkAloneTellsACopy(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, File)
	if _, err := Tag(dir); err != nil {
		t.Fatal(err)
	}
	time.Sleep(20 * time.Millisecond) // as above
	for i, mark := range marksOf(path) {
		if mark == "" {
			continue
		}
		other := t.TempDir()
		err := errors.Join(os.WriteFile(path, []byte(strings.Repeat(",", i)+mark+" "), 0o600), os.CopyFS(other, os.DirFS(dir)))
		if err != nil || Fresh(dir) || !Fresh(other) {
			t.Errorf("by mark %d the original is a copy: %t, and the copy: %t; %v", i, Fresh(dir), Fresh(other), err)
		}
	}
	if none := (marks{}); !none.fit("") || none.fit("1.5") {
		t.Error("a file system without marks has to notice only the copies from other file systems")
	}
}
