// Package oldstore unpacks the data directories that earlier releases have written, for tests.
//
// Above: e2e and e2e/storm. Below: nothing of the module.
// Concurrency: it has no state.
// Read oldstore.go.
package oldstore

import (
	"archive/tar"
	"bytes"
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// Unpack returns the folder data of a .tar.zst file, in which a release has been recorded.
func Unpack(t testing.TB, archive string) string {
	packed, err := os.ReadFile(archive)
	if err != nil {
		t.Fatal(err)
	}
	plain, err := zstd.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	folder := t.TempDir()
	for files := tar.NewReader(plain); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return filepath.Join(folder, "data")
		}
		if err == nil && h.Typeflag == tar.TypeReg {
			path := filepath.Join(folder, h.Name)
			content, fault := io.ReadAll(files)
			err = cmp.Or(fault, os.MkdirAll(filepath.Dir(path), 0o750), os.WriteFile(path, content, 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
