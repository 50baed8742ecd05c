package offheap

import (
	"bytes"
	"runtime"
	"testing"
)

func TestMapReturnsZeroedWritableBytes(t *testing.T) {
	for _, n := range []int{0, 1, 4097, 2 << 20} {
		b := Map(n)
		PreferHuge(b)
		if !bytes.Equal(b, make([]byte, n)) {
			t.Errorf("Map(%d) returned %d bytes, or some are not zero", n, len(b))
		}
		copy(b, bytes.Repeat([]byte{1}, n))
		Unmap(b)
	}
}

func TestMapLeavesTheHeapAlone(t *testing.T) {
	const size = 64 << 20
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	defer Unmap(Map(size))
	runtime.ReadMemStats(&after)
	if grown := after.TotalAlloc - before.TotalAlloc; grown >= size {
		t.Errorf("the heap grew by %d bytes", grown)
	}
}

func TestUnmapIgnoresHeapMemory(t *testing.T) {
	b := bytes.Repeat([]byte{7}, 1<<20)
	Unmap(b)
	if b[0] != 7 {
		t.Error("heap memory was released")
	}
}
