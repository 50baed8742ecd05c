//go:build unix

package owner

import (
	"io/fs"
	"syscall"
)

// UserID returns the user who owns a file.
func UserID(info fs.FileInfo) (id int, known bool) {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, false
	}
	return int(stat.Uid), true
}
