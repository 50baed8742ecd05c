package offheap

import "golang.org/x/sys/unix"

// PreferHuge asks the system to back b with huge pages, which makes random access cheaper.
// The system may refuse.
func PreferHuge(b []byte) { _ = unix.Madvise(b, unix.MADV_HUGEPAGE) }
