package platform

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// OpenFilesPinFolders reports whether an open file keeps its folder from being renamed.
const OpenFilesPinFolders = runtime.GOOS == "windows"

// Is is errors.Is for a POSIX error number. It also matches the codes that Windows
// returns for the same condition.
func Is(err error, errno syscall.Errno) bool {
	for _, code := range nativeCodes(errno) {
		if errors.Is(err, code) {
			return true
		}
	}
	return errors.Is(err, errno)
}

// ReplaceFile writes a file durably, and whole or not at all.
func ReplaceFile(path string, content []byte, mode os.FileMode) error {
	temporary := path + ".new"
	file, err := os.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	if err := os.Rename(temporary, path); err != nil {
		return err
	}
	return SyncFolder(filepath.Dir(path))
}

// SyncFolder makes what was created, renamed or removed in a folder durable.
func SyncFolder(path string) error {
	folder, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(SyncOpenFolder(folder), folder.Close())
}

// SyncOpenFolder is SyncFolder for a folder that is open. Windows refuses to flush such a
// handle; there we rely on the journal of NTFS, as Pebble does.
func SyncOpenFolder(folder *os.File) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	return folder.Sync()
}

// SyncFile makes the content of a file durable.
func SyncFile(path string) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0) // Windows flushes only handles that may write.
	if err != nil {
		return err
	}
	return errors.Join(file.Sync(), file.Close())
}

// Limits are the resources of a process; 0 is unknown or unlimited.
type Limits struct {
	MemoryBytes uint64 // of the machine
	OpenFiles   int
}
