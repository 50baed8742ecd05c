package pebblekv

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/internal/platform"
)

// Mirror makes a store in the new folder to that begins as the one in from, and whose changes never reach that one.
// Tables never change, so they are links; all other files are copies. The original stays locked until release.
func Mirror(from, to string) (release func() error, err error) {
	if from, err = filepath.Abs(from); err != nil {
		return nil, err
	}
	if err := interrupted(vfs.Default, from); err != nil {
		return nil, err
	}
	if release, err = lockUnchanged(from); err != nil {
		return nil, err
	}
	if err := mirrorFiles(from, to); err != nil {
		return nil, errors.Join(fmt.Errorf("mirror the store in %s: %w", from, err), release())
	}
	return release, nil
}

// HasStore reports whether dir has the files of a store.
func HasStore(dir string) bool {
	found, _ := fs.Glob(os.DirFS(dir), "MANIFEST-*") // The pattern is valid.
	return len(found) > 0
}

// lockUnchanged is lockFolder that creates no file. A store that was never locked has no user, and
// a read-only file system takes no lock.
func lockUnchanged(dir string) (release func() error, err error) {
	nothing := func() error { return nil }
	if _, err := os.Stat(filepath.Join(dir, lockFile)); errors.Is(err, fs.ErrNotExist) {
		return nothing, nil
	}
	lock, err := pebble.LockDirectory(dir, vfs.Default)
	if platform.Is(err, syscall.EROFS) {
		return nothing, nil
	}
	if err != nil {
		return nil, lockError(dir, err)
	}
	return lock.Close, nil
}

func mirrorFiles(from, to string) error {
	entries, err := os.ReadDir(from)
	if err == nil {
		err = os.Mkdir(to, 0o700)
	}
	if err != nil {
		return err
	}
	for _, entry := range entries {
		source, target := filepath.Join(from, entry.Name()), filepath.Join(to, entry.Name())
		switch kind := ClassifyFile(entry.Name()); {
		case entry.IsDir(), kind == BallastFile, entry.Name() == lockFile:
		case kind == TableFile && (os.Symlink(source, target) == nil || os.Link(source, target) == nil):
		default:
			if err := vfs.Copy(vfs.Default, source, target); err != nil {
				return err
			}
		}
	}
	return os.WriteFile(filepath.Join(to, ballastFile), nil, 0o600) // An empty one keeps Open from taking space for it.
}
