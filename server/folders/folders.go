package folders

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/server/config"
)

const manual = "See docs/reference/BEHAVIOUR.md#ephemeral-storage"

// Watch tells the log and the status about a node's folders.
type Watch struct {
	mountinfo string
	log       *slog.Logger

	mu        sync.Mutex
	overruled []config.Overruled
	found     []health.Finding
}

// Open judges the first settings. Mountinfo is the text of /proc/self/mountinfo, and may be empty.
func Open(c config.Config, mountinfo string, log *slog.Logger) *Watch {
	w := &Watch{mountinfo: mountinfo, log: log}
	w.Follow(c)
	return w
}

// Follow judges the settings of a reload, and logs what is new.
func (w *Watch) Follow(c config.Config) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, o := range c.Overruled() {
		if !slices.Contains(w.overruled, o) {
			w.log.Warn("a setting is overruled with another value", "setting", o.Setting, "ignored", o.Ignored, "by", o.By)
		}
	}
	w.overruled = c.Overruled()
	if c.Storage.ReadOnly { // Such a node works in a temporary mirror.
		return
	}
	found := slices.Concat(w.ending("disk", "data", c.Storage.Path), w.ending("backup", "backup", c.Backup.To))
	found = append(found, w.ending("archive", "archive", c.Archive.To)...)
	for _, f := range found {
		if !slices.ContainsFunc(w.found, func(told health.Finding) bool { return told.Text == f.Text }) {
			w.log.Warn("check where the data lies", "reason", f.Text, "advice", manual)
		}
	}
	w.found = found
}

// Findings is the hook for the status.
func (w *Watch) Findings(context.Context) []health.Finding {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.found)
}

// ending tells of a folder that does not last. The part keeps its state, since trials use such folders on purpose.
func (w *Watch) ending(part, use, folder string) []health.Finding {
	if folder == "" || strings.Contains(folder, "://") {
		return nil
	}
	whole, _ := filepath.Abs(folder) // Without a path, no mount is found.
	if part != "archive" {           // Its mount may hang, which must not hold up a start.
		whole = config.RealPath(folder)
	}
	end := mountOf(w.mountinfo, whole).end()
	if end == "" {
		return nil
	}
	text := fmt.Sprintf("The %s directory %s %s.", use, folder, end)
	return []health.Finding{{Part: part, Kind: "folder-ends", Severity: health.OK, Link: "#/storage", Text: text}}
}
