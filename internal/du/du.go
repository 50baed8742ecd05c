package du

import (
	"errors"
	"io/fs"
)

// Counter remembers the files that it has measured. The zero value is ready.
type Counter struct{ seen map[fileID]struct{} }

// fileID is the same for all hard links of a file. It is zero if the system does not tell.
type fileID struct{ device, inode uint64 }

// Walk calls visit with the disk space of each regular file in or below root that the counter
// has not met before. It skips files that vanish meanwhile and folders that it may not read.
func (c *Counter) Walk(files fs.FS, root string, visit func(path string, bytes int64)) error {
	if c.seen == nil {
		c.seen = map[fileID]struct{}{}
	}
	return fs.WalkDir(files, root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return unlessSkipped(err)
		}
		info, err := entry.Info()
		if err != nil {
			return unlessSkipped(err)
		}
		bytes, id := allocated(info)
		if _, counted := c.seen[id]; !counted || id == (fileID{}) {
			c.seen[id] = struct{}{}
			visit(path, bytes)
		}
		return nil
	})
}

func unlessSkipped(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return err
}
