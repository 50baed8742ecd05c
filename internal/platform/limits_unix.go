//go:build unix

package platform

import (
	"math"

	"golang.org/x/sys/unix"
)

// openFilesLimit returns 0 if there is no limit.
func openFilesLimit() int {
	var files unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &files); err != nil || files.Cur > math.MaxInt32 {
		return 0
	}
	return int(files.Cur)
}
