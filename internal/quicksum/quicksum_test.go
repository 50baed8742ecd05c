package quicksum

import (
	"encoding/hex"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/zeebo/xxh3"
)

// Nodes of different releases compare these sums.
func TestSumIsXXH128(t *testing.T) {
	h := New()
	if got := hex.EncodeToString(h.Sum(nil)); got != "99aa06d3014798d86001c324468d497f" || len(got) != 2*h.Size() {
		t.Errorf("the sum of nothing is %s, of size %d", got, h.Size())
	}
}

func TestSumDoesNotDependOnTheWrites(t *testing.T) {
	content := make([]byte, 4200)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	for size := range content {
		for _, step := range []int{63, 1024, 1088, 2048, len(content)} {
			h := New()
			for part := range slices.Chunk(content[:size], step) {
				h.Write(part)
				h.Sum(nil)
			}
			if [16]byte(h.Sum(nil)) != xxh3.Hash128(content[:size]).Bytes() {
				t.Fatalf("%d bytes in steps of %d have another sum", size, step)
			}
		}
	}
}
