package offheap

import (
	"sync"
	"unsafe"

	"golang.org/x/sys/windows"
)

// mapped holds the addresses of live mappings. VirtualFree must never see heap memory:
// the Go runtime gets that from VirtualAlloc too.
var mapped sync.Map

func mapPages(n int) ([]byte, error) {
	address, err := windows.VirtualAlloc(0, uintptr(n), windows.MEM_RESERVE|windows.MEM_COMMIT, windows.PAGE_READWRITE)
	if err != nil {
		return nil, err
	}
	mapped.Store(address, struct{}{})
	return unsafe.Slice((*byte)(unsafe.Add(nil, address)), n), nil
}

func unmapPages(b []byte) error {
	address := uintptr(unsafe.Pointer(unsafe.SliceData(b)))
	if _, ok := mapped.LoadAndDelete(address); !ok {
		return windows.ERROR_INVALID_ADDRESS
	}
	return windows.VirtualFree(address, 0, windows.MEM_RELEASE)
}
