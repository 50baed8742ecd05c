//go:build unix

package platform

import (
	"syscall"
	"time"
)

func nativeCodes(syscall.Errno) []syscall.Errno { return nil }

// ProcessorTimes returns the user and the system time of this process so far.
func ProcessorTimes() (user, system time.Duration, err error) {
	var usage syscall.Rusage
	err = syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano()), time.Duration(usage.Stime.Nano()), err
}
