package record

import (
	"fmt"
	"testing"

	"github.com/varve-db/varve/kv/memkv"
)

func TestABatchReadsTheRowsThatGetManyLeavesOut(t *testing.T) {
	store, calls := memkv.New(memkv.Options{}), 0
	s := New(store, Options{GetMany: func(rows [][]byte, _ int) map[string][]byte {
		calls++
		values := map[string][]byte{}
		for _, row := range rows[:len(rows)/2] {
			values[string(row)], _ = store.Get(row)
		}
		return values
	}})
	defer s.Close()
	for round, step := range []int{2, 1} { // first the even keys, then all
		b := NewBatch(0)
		for i := 0; i < 2*aheadRowsMin; i += step {
			if err := b.Add(operation(Put, fmt.Sprint("a/", i), "v", 0, Condition{})); err != nil {
				t.Fatal(err)
			}
		}
		results, err := s.WriteBatch(t.Context(), b)
		if err != nil || calls != round+1 {
			t.Fatalf("%d calls, %v", calls, err)
		}
		for i, r := range results {
			if r.Existed != (round == 1 && i%2 == 0) {
				t.Errorf("round %d: key %d existed: %v", round, i*step, r.Existed)
			}
		}
	}
}
