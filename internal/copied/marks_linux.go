package copied

import (
	"fmt"
	"hash/crc32"
	"strconv"

	"golang.org/x/sys/unix"
)

// The types of file systems that the package unix lacks.
const zfsMagic, jfsMagic, gfs2Magic, lustreMagic, gpfsMagic = 0x2fc12fc1, 0x3153464a, 0x01161970, 0x0bd00bd0, 0x47504653

// marksOf returns a file's time of birth, its handle and its inode number. The handle tells two uses of one inode apart.
func marksOf(path string) (m marks) {
	var extended unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME, &extended) == nil && extended.Mask&unix.STATX_BTIME != 0 &&
		extended.Btime.Sec != 0 {
		m[0] = fmt.Sprintf("%d.%09d", extended.Btime.Sec, extended.Btime.Nsec)
	}
	var stat unix.Stat_t
	if !keepsInodes(path) || unix.Stat(path, &stat) != nil {
		return m
	}
	if handle, _, err := unix.NameToHandleAt(unix.AT_FDCWD, path, 0); err == nil {
		m[1] = fmt.Sprintf("%08x", crc32.ChecksumIEEE(handle.Bytes()))
	}
	m[2] = strconv.FormatUint(stat.Ino, 10)
	return m
}

// keepsInodes reports whether inode numbers outlast a mount. Those of FAT, FUSE, SMB, 9p and overlays may not.
func keepsInodes(path string) bool {
	var system unix.Statfs_t
	if unix.Statfs(path, &system) != nil {
		return false
	}
	switch uint32(system.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, unix.REISERFS_SUPER_MAGIC,
		unix.TMPFS_MAGIC, unix.NFS_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC, unix.OCFS2_SUPER_MAGIC,
		zfsMagic, jfsMagic, gfs2Magic, lustreMagic, gpfsMagic:
		return true
	}
	return false
}
