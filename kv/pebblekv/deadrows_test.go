package pebblekv

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv"
)

// storeOfJobs has so many ascending keys.
func storeOfJobs(t *testing.T, n int) *Store {
	t.Helper()
	s, err := Open("store", Options{FS: vfs.NewMem(), Reserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	var b kv.Batch
	for i := range n {
		b.Set(fmt.Appendf(nil, "Kq%06d", i), fmt.Appendf(nil, `{"job":%d,"state":"waiting"}`, uint64(i)*0x9e3779b97f4a7c15))
	}
	if err := s.Apply(&b, kv.NoSync); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestPollsOfAQueueStopPassingItsDeletions(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const n = deadRowsDue + 1
		s := storeOfJobs(t, 2*n+1)
		poll := func(first int) (steps int) {
			it, err := s.Scan([]byte("Kq"), []byte("Kr"))
			if err != nil {
				t.Fatal(err)
			}
			defer it.Close()
			if !it.SeekGE([]byte("Kq")) || string(it.Key()) != fmt.Sprintf("Kq%06d", first) {
				t.Fatalf("the first key is %q, want number %d", it.Key(), first)
			}
			return it.(*iterator).cursor.Stats().ForwardStepCount[pebble.InternalIterCall]
		}
		for round := range 2 {
			var b kv.Batch
			for i := range n {
				b.Delete(fmt.Appendf(nil, "Kq%06d", round*n+i))
			}
			if err := s.Apply(&b, kv.NoSync); err != nil {
				t.Fatal(err)
			}
			poll((round + 1) * n)
			time.Sleep(reclaimEvery + time.Second/2)
			if steps, rests := poll((round+1)*n), round > 0; (steps > 0) != rests {
				t.Errorf("round %d: a poll passes %d rows", round, steps)
			}
		}
		time.Sleep(deadPauseMin)
		if steps := poll(2 * n); steps > 0 {
			t.Errorf("after the rest a poll passes %d rows", steps)
		}
	})
}

func TestKeysAreQuickToUnpackOnTheLastLevel(t *testing.T) {
	s := storeOfJobs(t, 2000)
	for range 2 { // A single table would only be moved.
		var b kv.Batch
		b.Set([]byte("Kq000001"), nil)
		if err := s.Apply(&b, kv.NoSync); err != nil {
			t.Fatal(err)
		}
		if err := s.db.Compact(t.Context(), []byte("K"), []byte("L"), false); err != nil {
			t.Fatal(err)
		}
	}
	tables, err := s.db.SSTables(pebble.WithProperties())
	if err != nil || len(tables[levels-1]) != 1 {
		t.Fatalf("tables: %v, %v", tables, err)
	}
	if name := tables[levels-1][0].Properties.CompressionName; !strings.HasPrefix(name, "Fastest") {
		t.Errorf("the compression is %s", name)
	}
}
