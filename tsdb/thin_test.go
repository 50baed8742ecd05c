package tsdb

import (
	"testing"

	"github.com/varve-db/varve/kv/memkv"
)

//test:unraced
func TestBackfillOfWholeSeriesTakesOneFlush(t *testing.T) {
	db := openDB(t, memkv.New(memkv.Options{}), testOptions())
	backfill{12, 2, 1000, 1}.write(t, db)
	mustFlush(t, db)
	if n := db.generationCount(); n != 1000 || len(db.generations.list) != openWindowsMax {
		t.Errorf("%d generations, %d of them open", n, len(db.generations.list))
	}
}

func TestWideBackfillWaitsForFlushesThatLag(t *testing.T) {
	o := testOptions()
	o.EpochPartitionsMax = 40
	db := openDB(t, memkv.New(memkv.Options{}), o)
	for range 2 * db.options.BacklogMax {
		backfill{1, 1, 30, 1}.write(t, db)
		db.turn(db.epochs.open()) // as if it was full
		if n := db.current.Frozen(); n > db.options.BacklogMax/2 {
			t.Fatalf("%d epochs wait for their flush", n)
		}
	}
}
