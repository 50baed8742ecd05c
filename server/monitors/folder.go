package monitors

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/varve-db/varve/internal/platform"
)

const hashBytes = 16

// folder has a file for the last good version of each object.
type folder string

// path is a hash, because a namespace and a name together may be longer than a file's name.
func (f folder) path(id objectID) string {
	sum := sha256.Sum256([]byte(string(id.kind) + "/" + id.namespace + "/" + id.name))
	return filepath.Join(string(f), hex.EncodeToString(sum[:hashBytes])+".json")
}

// load returns the versions that keep accepts, and removes the others. The API server replaces what is damaged.
func (f folder) load(keep func(*version) bool, log *slog.Logger) (all []*version) {
	entries, err := os.ReadDir(string(f))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("stored objects not read", "err", err)
	}
	for _, entry := range entries {
		if !isStored(entry.Name()) {
			continue
		}
		path, v := filepath.Join(string(f), entry.Name()), new(version)
		text, err := os.ReadFile(path)
		if err == nil {
			err = json.Unmarshal(text, v)
		}
		if err == nil && path != f.path(v.id()) {
			err = errors.New("the file's name is not that of its object")
		}
		if err == nil && keep(v) {
			all = append(all, v)
			continue
		}
		if err := errors.Join(err, os.Remove(path)); err != nil {
			log.Warn("stored object left out", "file", path, "err", err)
		}
	}
	return all
}

// save stores the version of an object, or removes its file if v is nil.
func (f folder) save(id objectID, v *version) error {
	if v == nil {
		if err := os.Remove(f.path(id)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	if err := os.MkdirAll(string(f), 0o750); err != nil {
		return err
	}
	return platform.ReplaceFile(f.path(id), v.text(), 0o600)
}

// Forget removes the stored objects, and then their folder. It leaves files of others alone.
func Forget(path string) (err error) {
	entries, _ := os.ReadDir(path) // Most nodes have no such folder.
	for _, entry := range entries {
		if isStored(entry.Name()) {
			err = errors.Join(err, os.Remove(filepath.Join(path, entry.Name())))
		}
	}
	if len(entries) > 0 {
		_ = os.Remove(path) // It fails unless the folder is empty.
	}
	return err
}

// isStored reports whether save has made a file of this name, or has begun to.
func isStored(name string) bool {
	hash, suffix, _ := strings.Cut(name, ".")
	return len(hash) == 2*hashBytes && (suffix == "json" || suffix == "json.new")
}
