package definition

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// EmptyFolder reports whether the folder of a pattern exists and is empty. Entries such as ..data,
// which Kubernetes puts into every mounted ConfigMap, do not count.
func EmptyFolder(pattern string) bool {
	entries, err := os.ReadDir(filepath.Dir(pattern))
	return err == nil && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !strings.HasPrefix(e.Name(), "..") })
}
