package spill

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Folder is a folder for temporary files. It is made when the first one is needed.
type Folder string

const filePattern = "query-*.tmp"

// Create returns a new file. Where the system allows it, the file has no name, so that it ends
// with the process.
func (f Folder) Create() (File, error) {
	if err := os.MkdirAll(string(f), 0o750); err != nil {
		return nil, err
	}
	file, err := os.CreateTemp(string(f), filePattern)
	if err != nil {
		return nil, err
	}
	if os.Remove(file.Name()) != nil {
		return namedFile{file}, nil
	}
	return file, nil
}

// Clear removes the files that a killed process has left.
func (f Folder) Clear() error {
	names, err := fs.Glob(os.DirFS(string(f)), filePattern)
	for _, name := range names {
		err = errors.Join(err, os.Remove(filepath.Join(string(f), name)))
	}
	return err
}

type namedFile struct{ *os.File }

func (f namedFile) Close() error { return errors.Join(f.File.Close(), os.Remove(f.Name())) }
