package main

import (
	"archive/tar"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
)

// tree holds files in memory, by path. The path of a folder ends in a slash.
type tree map[string]file

type file struct {
	content []byte
	mode    int64
	owner   int
	link    string // the target of a symbolic link
}

func plainFile(content []byte) file { return file{content: content, mode: 0o644} }

// addFolder reads all files below folder into the tree, under prefix.
func (t tree) addFolder(prefix, folder string) error {
	files := os.DirFS(folder)
	return fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || path.Ext(name) == ".go" {
			return err
		}
		content, err := fs.ReadFile(files, name)
		t[path.Join(prefix, name)] = plainFile(content)
		return err
	})
}

func (t tree) paths() []string { return slices.Sorted(maps.Keys(t)) }

// writeTar writes the files in the order of their paths, each after prefix.
func (t tree) writeTar(w io.Writer, prefix string, date time.Time) error {
	archive := tar.NewWriter(w)
	for _, name := range t.paths() {
		f := t[name]
		header := tar.Header{
			Typeflag: tar.TypeReg, Name: prefix + name, Size: int64(len(f.content)),
			Mode: f.mode, Uid: f.owner, Gid: f.owner, ModTime: date,
		}
		if strings.HasSuffix(name, "/") {
			header.Typeflag = tar.TypeDir
		}
		if f.link != "" {
			header.Typeflag = tar.TypeSymlink
			header.Linkname = f.link
		}
		if err := archive.WriteHeader(&header); err != nil {
			return err
		}
		if _, err := archive.Write(f.content); err != nil {
			return err
		}
	}
	return archive.Close()
}

func (t tree) writeTarGzip(w io.Writer, prefix string, date time.Time) error {
	compressed := gzip.NewWriter(w)
	compressed.ModTime = date
	return errors.Join(t.writeTar(compressed, prefix, date), compressed.Close())
}
