package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/varve-db/varve/internal/platform"
)

// Folder is a Repository in a folder.
type Folder struct{ root *os.Root }

// NewFolder returns the repository in root, which stays the caller's to close.
func NewFolder(root *os.Root) *Folder { return &Folder{root: root} }

// unfinished marks files being written. A crash leaves them; nobody reads them, and
// Prune finds them as objects that no backup names.
const unfinished = ".unfinished-"

// Put writes a file of another name, syncs it, and renames it.
func (f *Folder) Put(_ context.Context, name string, content io.Reader, size int64) (err error) {
	dir := path.Dir(name)
	if err := f.root.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("make folder %s: %w", dir, err)
	}
	// Several nodes may write one object at once, and containers have the same process ids.
	temporary := path.Join(dir, unfinished+rand.Text()+"-"+path.Base(name))
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("write %s: %w", name, err), ignoreMissing(f.root.Remove(temporary)))
		}
	}()
	if err := f.write(temporary, content, size); err != nil {
		return err
	}
	if err := f.root.Rename(temporary, name); err != nil {
		return err
	}
	return f.syncFolders(dir)
}

func (f *Folder) write(name string, content io.Reader, size int64) error {
	file, err := f.root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	n, err := copyContent(file, content, size)
	if err == nil && n != size {
		err = fmt.Errorf("%w: %d bytes instead of %d", ErrCorrupt, n, size)
	}
	if err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// syncFolders makes the entries in dir, and those of dir above it, durable.
func (f *Folder) syncFolders(dir string) error {
	for {
		d, err := f.root.Open(dir)
		if err != nil {
			return err
		}
		if err := errors.Join(platform.SyncOpenFolder(d), d.Close()); err != nil {
			return fmt.Errorf("sync folder %s: %w", dir, err)
		}
		if dir == "." {
			return nil
		}
		dir = path.Dir(dir)
	}
}

// Get opens a file.
func (f *Folder) Get(_ context.Context, name string) (io.ReadCloser, error) {
	file, err := f.root.Open(name)
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			err = ErrNotFound
		}
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return file, nil
}

// List walks the folder of prefix, which ends in a slash. What a crash left is there
// too, under a name that no object has.
func (f *Folder) List(ctx context.Context, prefix string) ([]Object, error) {
	var list []Object
	err := fs.WalkDir(f.root.FS(), path.Clean(prefix), func(name string, entry fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return err
		case entry.IsDir():
			return ctx.Err()
		}
		info, err := entry.Info()
		if err != nil {
			return ignoreMissing(err) // it was renamed or removed meanwhile
		}
		list = append(list, Object{Name: name, Size: info.Size(), Changed: info.ModTime()})
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", prefix, err)
	}
	slices.SortFunc(list, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}

// Remove deletes a file.
func (f *Folder) Remove(_ context.Context, name string) error {
	if err := ignoreMissing(f.root.Remove(name)); err != nil {
		return fmt.Errorf("remove %s: %w", name, err)
	}
	return nil
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
