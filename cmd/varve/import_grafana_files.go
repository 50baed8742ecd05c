package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/varve-db/varve/internal/dashboardfile"
	"github.com/varve-db/varve/internal/intake"
)

const manifestBytesMax = 64 << 20

// findDashboards reads a file or a directory. Manifests beside .json files are usually made from them, and are skipped.
func (g *grafanaImport) findDashboards(root string) []dashboardOutcome {
	if info, err := os.Stat(root); err != nil || !info.IsDir() {
		return g.readDashboards(root, false)
	}
	found := g.walkDashboards(root, ".json")
	if len(found) == 0 {
		found = g.walkDashboards(root, ".yaml", ".yml")
	}
	if len(found) == 0 {
		return []dashboardOutcome{{File: root, Error: "the directory has no .json file, and no YAML file with a dashboard"}}
	}
	return found
}

// walkDashboards skips hidden entries, such as .git and the second copy in a mounted ConfigMap.
func (g *grafanaImport) walkDashboards(root string, extensions ...string) (found []dashboardOutcome) {
	_ = fs.WalkDir(os.DirFS(root), ".", func(path string, entry fs.DirEntry, err error) error { // Each error becomes an outcome.
		file := filepath.Join(root, path)
		extension := strings.ToLower(filepath.Ext(path))
		switch {
		case err != nil:
			found = append(found, dashboardOutcome{File: file, Error: err.Error()})
		case path != "." && strings.HasPrefix(entry.Name(), "."):
			if entry.IsDir() {
				return fs.SkipDir
			}
		case entry.Type()&^fs.ModeSymlink == 0 && slices.Contains(extensions, extension):
			found = append(found, g.readDashboards(file, extension != ".json")...)
		}
		return nil
	})
	return found
}

// readDashboards returns the dashboards of a file, or one outcome with an error. An optional file may have no dashboard.
func (g *grafanaImport) readDashboards(file string, optional bool) (found []dashboardOutcome) {
	text, err := g.read(file)
	var entries []dashboardfile.Entry
	switch {
	case err != nil:
	case dashboardfile.IsManifest(text):
		entries, err = dashboardfile.Split(text)
	case !optional:
		entries = []dashboardfile.Entry{{Content: text}}
	}
	if optional && errors.Is(err, dashboardfile.ErrNone) {
		return nil
	}
	if err != nil {
		return []dashboardOutcome{{File: file, Error: err.Error()}}
	}
	for _, entry := range entries {
		found = append(found, dashboardOutcome{File: file, Entry: entry.Name, content: entry.Content})
	}
	return found
}

func (g *grafanaImport) read(file string) ([]byte, error) {
	from := io.NopCloser(g.stdin)
	if file != "-" {
		opened, err := os.Open(file)
		if err != nil {
			return nil, err
		}
		from = opened
	}
	defer from.Close()
	content, err := io.ReadAll(io.LimitReader(from, manifestBytesMax+1))
	if err != nil {
		return nil, err
	}
	if len(content) > manifestBytesMax {
		return nil, fmt.Errorf("the file has more than %d MiB", manifestBytesMax>>20)
	}
	return intake.WholeWithin(content, manifestBytesMax)
}
