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
	resident, _, err := residentBytes()
	return resident, err
}

// AnonymousBytes is ResidentBytes without the pages of files, which the kernel can drop.
func AnonymousBytes() (int64, error) {
	resident, ofFiles, err := residentBytes()
	return resident - ofFiles, err
}

func residentBytes() (all, ofFiles int64, err error) {
	var size int64
	text, err := os.ReadFile("/proc/self/statm")
	if err == nil {
		_, err = fmt.Sscan(string(text), &size, &all, &ofFiles)
	}
	page := int64(os.Getpagesize())
	return all * page, ofFiles * page, err
}
