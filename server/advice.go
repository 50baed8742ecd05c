package server

import (
	"errors"
	"io/fs"
	"syscall"

	"github.com/varve-db/varve/internal/platform"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/server/auth"
)

// Misconfigured reports whether an error of Open is about settings: another start will
// not mend it.
func Misconfigured(err error) bool { return errors.Is(err, auth.ErrSettings) }

// Advice says what a person can do about an error of Open or Serve, or nothing
// when the error says it all.
func Advice(err error) string {
	switch {
	case errors.Is(err, kv.ErrInUse):
		return "another process has the data folder open: stop it, or give this one a folder of its own with --storage.path"
	case errors.Is(err, kv.ErrNewerFormat):
		return "a newer version wrote the data folder: start that version again, or restore a copy made before the upgrade"
	case errors.Is(err, join.ErrNotSpared):
		return "start the other nodes, then this one. If most nodes are damaged, try varve check --repair. Else stop all, run varve cluster reset on a sound one, " +
			`and start the others with empty folders. That may lose the last writes: see "Most nodes do not start" in docs/operating/CLUSTER-DAMAGE.md`
	case errors.Is(err, kv.ErrCorrupt):
		return "stored bytes are damaged: varve check --repair brings back what can be read, and keeps the damaged files (docs/operating/DAMAGE.md)"
	case platform.Is(err, syscall.EADDRINUSE):
		return "another process has the port: stop it, or choose another with --http.listen"
	case platform.Is(err, syscall.EADDRNOTAVAIL):
		return "this machine does not have that address: choose another with --http.listen"
	case platform.Is(err, syscall.ENOSPC), errors.Is(err, kv.ErrFull):
		return "the disk is full: make space, or move the data folder to a larger disk"
	case errors.Is(err, fs.ErrPermission):
		return "the operating system refuses: check the owner of the data folder, and use a port above 1023"
	}
	return ""
}
