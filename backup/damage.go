package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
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
		return fmt.Errorf("%w (the damage was not recorded, so lists and later backups take the object for sound: %w)", err, failed)
	}
	return err
}
