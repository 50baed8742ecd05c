//go:build e2e && linux

package large

import (
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// eachFile opens the files below dir, but for those that a server removes meanwhile.
func eachFile(b *testing.B, dir string, visit func(*os.File) error) {
	must(b, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		var file *os.File
		if err == nil && entry.Type().IsRegular() {
			file, err = os.Open(path)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if file == nil {
			return err
		}
		return errors.Join(visit(file), file.Close())
	}))
}

// evict removes the files below dir from the page cache. The kernel would keep pages that are not written yet.
func evict(b *testing.B, dir string) {
	eachFile(b, dir, func(file *os.File) error {
		return errors.Join(file.Sync(), unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED))
	})
}

func sizeOf(b *testing.B, dir string) (bytes int64) {
	eachFile(b, dir, func(file *os.File) error {
		size, err := file.Seek(0, io.SeekEnd)
		bytes += size
		return err
	})
	return bytes
}

// plainCopy does the least that a backup has to do: it reads, hashes, writes and syncs each file once.
func plainCopy(b *testing.B, from, to string) {
	must(b, os.Mkdir(to, 0o750))
	buffer := make([]byte, 256<<10)
	eachFile(b, from, func(in *os.File) error {
		out, err := os.CreateTemp(to, "")
		if err != nil {
			return err
		}
		// The wrapper hides the file's WriteTo, which would use a smaller buffer.
		_, err = io.CopyBuffer(io.MultiWriter(out, sha256.New()), struct{ io.Reader }{in}, buffer)
		return errors.Join(err, out.Sync(), out.Close())
	})
}
