//go:build darwin || freebsd

package platform

import (
	"math"
	"runtime"

	"golang.org/x/sys/unix"
)

// SystemLimits asks the system for the limits that Linux shows in /proc.
func SystemLimits() Limits {
	name := "hw.physmem"
	if runtime.GOOS == "darwin" {
		name = "hw.memsize" // There hw.physmem has 32 bits.
	}
	var l Limits
	if bytes, err := unix.SysctlUint64(name); err == nil {
		l.MemoryBytes = bytes
	}
	var files unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &files); err == nil && files.Cur <= math.MaxInt32 {
		l.OpenFiles = int(files.Cur)
	}
	return l
}
