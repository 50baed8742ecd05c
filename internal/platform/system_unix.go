//go:build unix

package platform

import (
	"syscall"
	"time"
)

func nativeCodes(syscall.Errno) []syscall.Errno { return nil }

// ProcessorTime returns the user and system time of this process so far.
func ProcessorTime() (time.Duration, error) {
	var usage syscall.Rusage
	err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()), err
}
