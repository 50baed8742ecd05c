package placement

import (
	"fmt"
	"testing"
)

func TestPickIsEvenAndMovesLittle(t *testing.T) {
	const keys = 20_000
	counts := map[Number]int{}
	for key := range uint64(keys) {
		before := Pick([]Number{1, 2, 4, 5}, key)
		after := Pick([]Number{1, 2, 3, 4, 5}, key)
		if after != before && after != 3 {
			t.Fatalf("key %d moves from shard %d to %d when shard 3 comes", key, before, after)
		}
		counts[after]++
	}
	for n := range Number(5) {
		if got := counts[n+1]; got < keys/5*95/100 || got > keys/5*105/100 {
			t.Errorf("shard %d has %d of %d keys", n+1, got, keys)
		}
	}
}

func TestPickNeverChanges(t *testing.T) {
	got := ""
	for key := range uint64(24) {
		got += fmt.Sprint(Pick([]Number{1, 2, 3}, key))
	}
	if want := "132222133223211231213221"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
