package exec

import (
	"math/rand/v2"
	"strings"
	"testing"
)

// TestKeyTableNumbersAsAMapDoes has keys that repeat, that begin others, and the empty one.
func TestKeyTableNumbersAsAMapDoes(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	var table keyTable
	known := map[string]int{}
	for range 20_000 {
		key := strings.Repeat(string(rune('a'+r.IntN(60))), r.IntN(50))
		want, there := known[key]
		if got := table.find([]byte(key)); there && got != want || !there && got != -1 {
			t.Fatalf("%q is found as %d", key, got)
		}
		if r.IntN(2) == 0 {
			continue
		}
		if !there {
			want = len(known)
			known[key] = want
		}
		if got := table.add([]byte(key)); got != want {
			t.Fatalf("%q gets %d, want %d", key, got, want)
		}
	}
}
