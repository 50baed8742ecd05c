package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"

	"github.com/varve-db/varve/internal/platform"
)

// A mark says that an object had the wrong content when it was read. The object itself stays until a
// backup replaces it. Marks lie beside the manifests: every look at the repository lists them, older
// releases pass over them, and a command of another user makes no folder that the server cannot read.
const markSuffix = ".damaged"

func (f File) mark() string { return backupsPrefix + f.SHA256 + markSuffix }

// markDamage marks the object of a file if err, the result of reading it, says that it is corrupt. It returns err.
func markDamage(ctx context.Context, in Repository, f File, err error) error {
	if !errors.Is(err, ErrCorrupt) {
		return err
	}
	text := err.Error() + "\n"
	if failed := in.Put(ctx, f.mark(), strings.NewReader(text), int64(len(text))); failed != nil {
		return fmt.Errorf("%w (the damage was not recorded, so lists and later backups mistake the object for sound: %w)", err, failed)
	}
	return err
}

// asDamage makes the error of a disk that cannot read an object one of ErrCorrupt.
func asDamage(err error) error {
	if err != nil && platform.Is(err, syscall.EIO) {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return err
}

// failingDisk reads an object with asDamage.
type failingDisk struct{ io.ReadCloser }

func (d failingDisk) Read(p []byte) (int, error) {
	n, err := d.ReadCloser.Read(p)
	return n, asDamage(err)
}
