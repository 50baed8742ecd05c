//go:build unix

package du

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestLinksCountOnceAndHolesNotAtAll(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "a")
	if err := errors.Join(os.WriteFile(file, []byte("text"), 0o600), os.Truncate(file, 64<<20), os.Link(file, filepath.Join(dir, "b"))); err != nil {
		t.Fatal(err)
	}
	var c Counter
	sizes := map[string]int64{}
	for _, root := range []string{"b", "missing", "."} {
		if err := c.Walk(os.DirFS(dir), root, func(path string, bytes int64) { sizes[path] += bytes }); err != nil {
			t.Fatal(err)
		}
	}
	if size, found := sizes["b"]; !found || len(sizes) != 1 || size > 4<<20 {
		t.Errorf("sizes %v, want a few blocks for b alone", sizes)
	}
}
