package platform

import (
	"syscall"
	"time"

	"golang.org/x/sys/windows"
)

func nativeCodes(errno syscall.Errno) []syscall.Errno {
	switch errno {
	case syscall.ENOSPC:
		return []syscall.Errno{windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL}
	case syscall.EDQUOT:
		return []syscall.Errno{windows.ERROR_DISK_QUOTA_EXCEEDED}
	case syscall.EIO:
		return []syscall.Errno{windows.ERROR_CRC, windows.ERROR_IO_DEVICE}
	case syscall.EMFILE:
		return []syscall.Errno{windows.WSAEMFILE, windows.ERROR_TOO_MANY_OPEN_FILES}
	case syscall.EADDRINUSE:
		return []syscall.Errno{windows.WSAEADDRINUSE}
	case syscall.EADDRNOTAVAIL:
		return []syscall.Errno{windows.WSAEADDRNOTAVAIL}
	case syscall.ECONNREFUSED:
		return []syscall.Errno{windows.WSAECONNREFUSED}
	}
	return nil
}

// ProcessorTimes returns the user and the system time of this process so far.
func ProcessorTimes() (time.Duration, time.Duration, error) {
	var created, exited, kernel, user windows.Filetime
	err := windows.GetProcessTimes(windows.CurrentProcess(), &created, &exited, &kernel, &user)
	return elapsed(user), elapsed(kernel), err
}

func elapsed(t windows.Filetime) time.Duration {
	return (time.Duration(t.HighDateTime)<<32 | time.Duration(t.LowDateTime)) * 100 * time.Nanosecond
}
