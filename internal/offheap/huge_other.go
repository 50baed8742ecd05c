//go:build !linux

package offheap

// PreferHuge does nothing: only Linux takes this advice.
func PreferHuge([]byte) {}
