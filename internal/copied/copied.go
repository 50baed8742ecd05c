package copied

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// File holds its time of birth, a space and the folder's tag.
const File = "BORN"

// Tag returns a text that changes when the folder is copied. It is empty before the first copy. The tag also holds
// with an error, which only says that the next copy may pass unnoticed.
func Tag(dir string) (string, error) {
	path := filepath.Join(dir, File)
	text, _ := os.ReadFile(path) // A file that cannot be read counts as a copy, and a missing one has no birth.
	noted, tag, _ := strings.Cut(string(text), " ")
	if born := birth(path); born != "" && born != noted {
		tag = "/" + born
	}
	if err := renew(path, tag); err != nil {
		return tag, fmt.Errorf("mark the folder: %w", err)
	}
	return tag, nil
}

// Fresh reports whether the folder was copied after the last call of Tag.
func Fresh(dir string) bool {
	path := filepath.Join(dir, File)
	text, _ := os.ReadFile(path) // as in Tag
	born := birth(path)
	return born != "" && !strings.HasPrefix(string(text), born+" ")
}

// renew replaces the file, so that an older text which is copied over it does not fit.
func renew(path, tag string) error {
	file, err := os.OpenFile(path+".tmp", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = file.WriteString(birth(file.Name()) + " " + tag)
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), path)
}

// Noticed reports whether the file system of a folder lets Tag notice a copy.
func Noticed(dir string) bool { return birth(dir) != "" }
