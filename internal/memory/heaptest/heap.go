package heaptest

import (
	"runtime"
	"testing"
)

// Live returns the bytes of the heap that are in use.
func Live() int64 {
	runtime.GC()
	runtime.GC() // The second one empties the pools.
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// Expect fails a test unless charged is within 15 % of what the heap has gained since Live returned before.
func Expect(t testing.TB, before, charged int64) {
	t.Helper()
	grown := Live() - before
	t.Logf("%d bytes are charged, and the heap has grown by %d", charged, grown)
	if 100*charged < 85*grown || 100*charged > 115*grown {
		t.Error("they differ by more than 15 %")
	}
}
