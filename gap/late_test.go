package gap

import (
	"math/rand/v2"
	"testing"
)

func TestLateWritesCoverEachWrite(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var list, all LateWrites
	for at := range int64(1000) {
		all = append(all, LateWrite{at, 10*at - random.Int64N(50)})
		list = list.With(all[at])
	}
	for _, w := range all {
		if got := list.OldestSince(w.At - 1); got > w.Oldest || got < w.Oldest-500 {
			t.Fatalf("%+v counts as %d", w, got)
		}
	}
	if len(list) != lateWritesMax || list.OldestSince(999) != Open {
		t.Errorf("the list is %v", list)
	}
}
