package retain

import (
	"bytes"
	"os"
	"path/filepath"

	"github.com/varve-db/varve/internal/platform"
)

// noteFile is in the store's folder, and holds what one run of query/reads leaves to the next. Its first
// line is that of openedFile, and OpenStore renews it. So a release that records no reads voids the note.
const noteFile = "READS"

// ReadNote returns nil unless the store has a note that is in force.
func ReadNote(dir string) []byte {
	text, _ := os.ReadFile(filepath.Join(dir, noteFile)) // An absent note makes its reader assume the worst.
	opening, _ := lastOpening(dir)
	if note, ok := bytes.CutPrefix(text, []byte(opening+"\n")); ok {
		return note
	}
	return nil
}

// WriteNote replaces the note of an open store. If that fails, it removes the note.
func WriteNote(dir string, note []byte) error {
	path := filepath.Join(dir, noteFile)
	opening, _ := lastOpening(dir)
	err := platform.ReplaceFile(path, append([]byte(opening+"\n"), note...), 0o600)
	if err != nil {
		_ = os.Remove(path) // The first error says more.
	}
	return err
}
