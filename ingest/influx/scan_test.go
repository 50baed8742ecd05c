package influx

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestOrdinaryBytesEndAtTheFirstDelimiter(t *testing.T) {
	// The neighbours of the delimiters, and the delimiters with their high bit, provoke false finds.
	const alphabet, word = "aaaaaaaa0+-!\x1f<>[]\x00\x01\xac\xa0\xbd\xdc\xff, =\\", 8
	random := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		text := make([]byte, random.IntN(5*word))
		for i := range text {
			text[i] = alphabet[random.IntN(len(alphabet))]
		}
		want := len(text) / word * word
		if first := bytes.IndexAny(text, ", =\\"); first >= 0 {
			want = min(want, first)
		}
		if got := ordinaryBytes(text); got != want {
			t.Fatalf("%q has %d ordinary bytes, want %d", text, got, want)
		}
	}
}
