//go:build unix

package du

import (
	"io/fs"
	"syscall"
)

// blockBytes is the unit of st_blocks.
const blockBytes = 512

func allocated(info fs.FileInfo) (int64, fileID) {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return info.Size(), fileID{}
	}
	return stat.Blocks * blockBytes, fileID{uint64(stat.Dev), stat.Ino}
}
