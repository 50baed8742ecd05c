package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/varve-db/varve/internal/platform/owner"
	"github.com/varve-db/varve/internal/terminal"
)

// ownerAdvice says how a user and group get the data folder, if err comes from a file or folder
// of another user. Otherwise it returns nothing.
func (p *program) ownerAdvice(err error, folder string, user, group int) string {
	var refused *fs.PathError
	if !errors.As(err, &refused) || !errors.Is(refused, fs.ErrPermission) {
		return ""
	}
	folder, folderErr := filepath.Abs(folder)
	path, pathErr := filepath.Abs(refused.Path)
	if folderErr != nil || pathErr != nil {
		return ""
	}
	if !isInFolder(path, folder) && !isInFolder(folder, path) { // such as a certificate
		return ""
	}
	obstacle, id, known := nearestOwner(path)
	if !known || id == user {
		return ""
	}
	facts := fmt.Sprintf("%s belongs to user %d, and Varve runs as user %d", obstacle, id, user)
	chown := fmt.Sprintf("chown -R %d:%d %s", user, group, terminal.ShellWord(folder))
	switch {
	case !isInFolder(obstacle, folder): // A parent such as /var/lib must keep its owner.
		return fmt.Sprintf("%s: create the data folder where that user can reach it, and run %s", facts, chown)
	case p.inImage(): // It has no chown. A new container would give an empty volume back to the image's user.
		return fmt.Sprintf("%s: run docker run --rm --volumes-from CONTAINER busybox %s, and start the same container again", facts, chown)
	}
	return fmt.Sprintf("%s: start Varve as the owner, or run %s", facts, chown)
}

// isInFolder reports whether a path is the folder or lies below it. Both are absolute.
func isInFolder(path, folder string) bool {
	return path == folder || strings.HasPrefix(path, folder+string(filepath.Separator))
}

// nearestOwner returns the path, or else its nearest parent that the process can see, with its owner.
func nearestOwner(path string) (found string, id int, known bool) {
	for {
		if info, err := os.Stat(path); err == nil {
			id, known = owner.UserID(info)
			return path, id, known
		}
		if filepath.Dir(path) == path {
			return "", 0, false
		}
		path = filepath.Dir(path)
	}
}
