package seeds

import (
	"crypto/rand"
	"encoding/binary"
	"testing"
	"testing/cryptotest"
)

// SetGlobal seeds crypto/rand until a test ends. Raft draws its election timeouts there.
// The test must not run in parallel with another.
func SetGlobal(t *testing.T, seed uint64) { cryptotest.SetGlobalRandom(t, seed) }

// Global draws from the source that SetGlobal has seeded. All nodes of a test share that source,
// so a node that starts again repeats no id.
func Global() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // It never fails.
	return binary.LittleEndian.Uint64(b[:])
}
