package pebblekv

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestGarbageAddsUpUntilItsTableIsWorthIt marks 7 % of a table in each round, at neighbouring keys. The rows
// compress well, which must not make their garbage weigh more.
func TestGarbageAddsUpUntilItsTableIsWorthIt(t *testing.T) {
	const rows, rowBytes = 500, 1000
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, vfs.NewMem())))
	sizes := slices.Repeat([]int{rowBytes}, rows)
	for range 2 { // The second table begins without garbage.
		flushRows(t, s, 'K', sizes)
		if err := s.compactAt(t.Context(), numbered('K', 0)); err != nil {
			t.Fatal(err)
		}
		flushRows(t, s, 'K', sizes[:10]) // a small table above
		for round := 1; round <= 4; round++ {
			const markBytes = rows * rowBytes * 35 / 1000
			due, rest, err := s.weighGarbage([]garbageMark{{numbered('K', 1), markBytes}, {numbered('K', 2), markBytes}})
			if err != nil || len(due)+len(rest) != 2 || (len(due) > 0) != (round == 4) {
				t.Fatalf("at %d %% of garbage, %d marks are due and %d are not: %v", 7*round, len(due), len(rest), err)
			}
		}
	}
	if n := len(s.reclaimer.tables.bytes); n != 1 {
		t.Errorf("the garbage of %d tables is remembered", n)
	}
}

func TestOverwrittenRowsAreGarbageOnlyOnANearlyFullDisk(t *testing.T) {
	for free, want := range map[uint64]int{10 << 30: 0, 3 << 29: 1} {
		o := testOptions(t, vfs.NewMem())
		o.Reserve, o.FreeBytes = 1<<30, func() (uint64, error) { return free, nil }
		s := closeAtEnd(t, mustOpen(t, testDir, o))
		if err := s.reclaim(t.Context()); err != nil {
			t.Fatal(err)
		}
		s.Overwritten(numbered('K', 1), 1000)
		if marks := s.reclaimer.take(0); len(marks) != want {
			t.Errorf("%d bytes are free: %d marks, want %d", free, len(marks), want)
		}
	}
}
