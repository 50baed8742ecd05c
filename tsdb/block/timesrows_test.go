package block

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// TestTimesRowsEqualLookups asks for columns near and far, forwards and backwards. One is missing.
func TestTimesRowsEqualLookups(t *testing.T) {
	const columns, lost = 400, 333
	store, random := memkv.New(memkv.Options{}), rand.New(rand.NewPCG(1, 2))
	r := NewReader(store, Generation{Flushes: []Summary{{}}})
	var batch kv.Batch
	for number := range uint32(columns) {
		if number != lost {
			batch.Set(r.key(familyTimes, number), fmt.Append(nil, number))
		}
	}
	if err := store.Apply(&batch, kv.NoSync); err != nil {
		t.Fatal(err)
	}
	for range 50 {
		var rows timesRows
		reached := uint32(0)
		for number := uint32(100); number < columns; number += random.Uint32N(16) - 3 {
			row, err := rows.get(r, number)
			if errors.Is(err, kv.ErrNotFound) != (number == lost) || number != lost && string(row) != fmt.Sprint(number) {
				t.Fatalf("column %d is %q, %v", number, row, err)
			}
			reached = max(reached, number)
			if rows.asked > timesLookups && reached < lost && rows.it == nil {
				t.Fatalf("column %d was looked up singly", number)
			}
		}
		rows.close()
	}
}
