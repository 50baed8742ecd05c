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

// EmptyVolumes returns the folders of patterns that are volumes of Kubernetes and have no file. That is how the
// kubelet mounts an optional ConfigMap that does not exist. An ordinary empty folder is often meant so, and does not count.
func EmptyVolumes(patterns []string) (empty []string) {
	for _, pattern := range patterns {
		folder := filepath.Dir(pattern)
		if _, err := os.Lstat(filepath.Join(folder, "..data")); err == nil && EmptyFolder(pattern) {
			empty = append(empty, folder)
		}
	}
	slices.Sort(empty)
	return slices.Compact(empty)
}
