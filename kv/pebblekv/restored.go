package pebblekv

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// restoredFile is in a folder that holds an earlier state of a store which may have gone on.
	// It is no row, so that a restored store has the digest of its backup.
	restoredFile = "RESTORED"
	// lockFile is the engine's. The first lock creates it, and nothing removes it.
	lockFile = "LOCK"
)

// lockFolder locks dir. It first marks a store that was never locked: that is a checkpoint, as
// in a snapshot or a backup of any version.
func lockFolder(files vfs.FS, dir string) (*pebble.Lock, error) {
	if _, err := files.Stat(files.PathJoin(dir, lockFile)); errors.Is(err, fs.ErrNotExist) {
		if _, err := files.Stat(files.PathJoin(dir, formatFile)); err == nil {
			if err := markRestored(files, dir); err != nil {
				return nil, err
			}
		}
	}
	lock, err := pebble.LockDirectory(dir, files)
	if err != nil {
		return nil, lockError(dir, err)
	}
	return lock, nil
}

func markRestored(files vfs.FS, dir string) error {
	if err := writeWhole(files, files.PathJoin(dir, restoredFile), nil); err != nil {
		return fmt.Errorf("mark the store in %s as restored: %w", dir, err)
	}
	return nil
}

func isRestored(files vfs.FS, dir string) (bool, error) {
	_, err := files.Stat(files.PathJoin(dir, restoredFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("look whether the store in %s is restored: %w", dir, err)
	}
	return true, nil
}

// Restored reports whether the store began as a checkpoint, or was marked, since ClearRestored.
func (s *Store) Restored() (bool, error) { return isRestored(s.options.FS, s.dir) }

// MarkRestored records that the store has lost writes which clients may have seen.
func (s *Store) MarkRestored() error { return markRestored(s.options.FS, s.dir) }

// ClearRestored removes the mark of a store that has one.
func (s *Store) ClearRestored() error {
	files := s.options.FS
	if err := errors.Join(files.Remove(files.PathJoin(s.dir, restoredFile)), syncDir(files, s.dir)); err != nil {
		return fmt.Errorf("remove the mark of the restored store in %s: %w", s.dir, err)
	}
	return nil
}
