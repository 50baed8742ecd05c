package offheap

// Map returns n zeroed bytes. The system backs a page when it is first written. If the
// system refuses the mapping, the bytes come from the Go heap. They must hold no pointers.
func Map(n int) []byte {
	b, err := mapPages(n)
	if err != nil {
		return make([]byte, n)
	}
	return b
}

// Unmap frees a slice that Map returned, with the length that it had then. Nothing may
// touch its bytes afterwards.
func Unmap(b []byte) {
	_ = unmapPages(b) // It fails only for heap memory, which the collector frees.
}
