package copied

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// File holds its own marks, a space and the folder's tag.
const File = "BORN"

// marks tell a file from its copies, the best one first. An empty mark is not known.
type marks [3]string

func (m marks) String() string { return strings.TrimRight(strings.Join(m[:], ","), ",") }

// fit compares the best mark that both sides know, because a new kernel or container may know more or fewer.
// If they share none, the file has changed its kind of file system.
func (m marks) fit(noted string) bool {
	for i, then := range strings.SplitN(noted, ",", len(m)) {
		if then != "" && m[i] != "" {
			return then == m[i]
		}
	}
	return m.String() == noted
}

// Tag returns a text that changes when the folder is copied. It is empty before the first copy. The tag also holds
// with an error, which only says that the next copy may pass unnoticed.
func Tag(dir string) (string, error) {
	path := filepath.Join(dir, File)
	noted, tag := read(path)
	if m := marksOf(path); !m.fit(noted) {
		tag = "/" + cmp.Or(m[0], m.String(), "of-"+noted)
	}
	if err := renew(path, tag); err != nil {
		return tag, fmt.Errorf("mark the folder: %w", err)
	}
	return tag, nil
}

// Fresh reports whether the folder was copied after the last call of Tag.
func Fresh(dir string) bool {
	path := filepath.Join(dir, File)
	noted, _ := read(path)
	return !marksOf(path).fit(noted)
}

func read(path string) (noted, tag string) {
	text, _ := os.ReadFile(path) // A file that cannot be read counts as a copy, and a missing one has no marks.
	noted, tag, _ = strings.Cut(string(text), " ")
	return noted, tag
}

// renew replaces the file, so that an older text which is copied over it does not fit.
func renew(path, tag string) error {
	file, err := os.OpenFile(path+".tmp", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = file.WriteString(marksOf(file.Name()).String() + " " + tag)
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), path)
}

// Noticed reports whether the file system of a folder lets Tag notice a copy.
func Noticed(dir string) bool { return marksOf(dir) != marks{} }
