package server

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/internal/platform"
)

// seenBackupsFile in the data folder has a line that names the repository, and then what the job remembers of it.
const seenBackupsFile = "backups.seen"

// seenBackups returns what the node has stored about a repository, and what stores it.
func seenBackups(folder string, at backup.Location) (stored []byte, store func([]byte) error) {
	path := filepath.Join(folder, seenBackupsFile)
	head := fmt.Appendf(nil, "%x\n", sha256.Sum256([]byte(at.Bucket.Endpoint+" "+at.Where)))
	text, _ := os.ReadFile(path) // Without the file the node has seen no backup.
	if rest, same := bytes.CutPrefix(text, head); same {
		stored = rest
	}
	return stored, func(text []byte) error {
		return platform.ReplaceFile(path, bytes.Join([][]byte{head, text}, nil), 0o640)
	}
}
