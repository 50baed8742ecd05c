package platform

import (
	"fmt"
	"os"
	"time"
)

// ProcessorTime returns the user and system time of this process so far.
func ProcessorTime() (time.Duration, error) {
	user, system, err := ProcessorTimes()
	return user + system, err
}

// ResidentBytes returns the resident memory of this process. It fails on systems without /proc.
func ResidentBytes() (int64, error) {
	var size, pages int64
	text, err := os.ReadFile("/proc/self/statm")
	if err == nil {
		_, err = fmt.Sscan(string(text), &size, &pages)
	}
	return pages * int64(os.Getpagesize()), err
}
