//go:build darwin || freebsd

package copied

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// marksOf joins a file's inode number and time of birth. A copy may keep that time, and a new file may reuse that number.
func marksOf(path string) (m marks) {
	var stat unix.Stat_t
	var system unix.Statfs_t
	if unix.Stat(path, &stat) != nil || unix.Statfs(path, &system) != nil {
		return m
	}
	switch unix.ByteSliceToString(system.Fstypename[:]) {
	case "apfs", "hfs", "ufs", "zfs", "nfs", "tmpfs": // Their inode numbers outlast a mount.
		m[0] = fmt.Sprintf("%d-%d.%09d", stat.Ino, stat.Btim.Sec, stat.Btim.Nsec)
	}
	return m
}
