//go:build darwin || freebsd

package platform

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// SystemLimits asks the system for its memory and the limit of open files.
func SystemLimits() Limits {
	name := "hw.physmem"
	if runtime.GOOS == "darwin" {
		name = "hw.memsize" // There hw.physmem has 32 bits.
	}
	l := Limits{OpenFiles: openFilesLimit()}
	if bytes, err := unix.SysctlUint64(name); err == nil {
		l.MemoryBytes = bytes
	}
	return l
}
