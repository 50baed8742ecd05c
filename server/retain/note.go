package retain

import (
	"bytes"
	"os"
	"path/filepath"

	"github.com/varve-db/varve/internal/platform"
)

// noteFile is in the store's folder, and holds what one run of query/reads leaves to the next. The note follows a first
// line, which is empty. Releases up to 0.9.0 wrote the text of openedFile there.
const noteFile = "READS"

// ReadNote returns nil unless the store has a note.
func ReadNote(dir string) []byte {
	text, _ := os.ReadFile(filepath.Join(dir, noteFile)) // An absent note makes its reader assume the worst.
	if _, note, ok := bytes.Cut(text, []byte("\n")); ok {
		return note
	}
	return nil
}

// WriteNote replaces the note of an open store. If that fails, it removes the note.
func WriteNote(dir string, note []byte) error {
	path := filepath.Join(dir, noteFile)
	err := platform.ReplaceFile(path, append([]byte("\n"), note...), 0o600)
	if err != nil {
		_ = os.Remove(path) // The first error says more.
	}
	return err
}

// voidNote removes a note unless the store's last opening has written it. A release that records no reads has run since.
func voidNote(dir, opening string) error {
	path := filepath.Join(dir, noteFile)
	if text, err := os.ReadFile(path); err == nil && !bytes.HasPrefix(text, []byte(opening+"\n")) {
		return os.Remove(path)
	}
	return nil
}
