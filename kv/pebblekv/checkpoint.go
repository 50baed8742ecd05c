package pebblekv

import (
	"errors"
	"io"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv"
)

// ReadCheckpoint returns what read finds in a checkpoint that nobody else uses. The folder stays as it is.
func ReadCheckpoint[T any](dir string, read func(kv.Reader) (T, error)) (found T, err error) {
	lock, err := pebble.LockDirectory(dir, withoutLock{vfs.Default})
	if err != nil {
		return found, err
	}
	// The smallest cache and the fewest files, because the store of the checkpoint is open too.
	s, err := openLocked(dir, Options{ReadOnly: true, MemoryBytes: 1, FilesMax: 1}.withDefaults(), lock)
	if err != nil {
		return found, errors.Join(err, lock.Close())
	}
	found, err = read(s)
	return found, errors.Join(err, s.Close())
}

// withoutLock creates no lock file: lockFolder knows a checkpoint by the lack of that file.
type withoutLock struct{ vfs.FS }

// Lock implements vfs.FS.
func (withoutLock) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }
