package pebblekv

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestKeysAreLikelyOnlyWhileFewAreAbsent(t *testing.T) {
	for absentEvery, want := range map[int]bool{1: false, 2: false, 20: false, 50: true, 1000: true} {
		var p presence
		for i := range 10_000 {
			p.note(i%absentEvery != 0)
		}
		if p.likely() != want {
			t.Errorf("one in %d keys is absent: likely is %v", absentEvery, !want)
		}
	}
}

// readFound reads keys that exist, each from a block of its own, and returns the blocks loaded for each.
func readFound(t *testing.T, s *Store, first, count int) float64 {
	t.Helper()
	const rowsPerBlock = 12
	before := s.db.Metrics().BlockCache.Misses
	for i := first; i < first+count; i++ {
		if value, err := s.Get(numbered('K', 2*rowsPerBlock*i)); err != nil || len(value) != 400 {
			t.Fatalf("row %d: %d bytes, %v", i, len(value), err)
		}
	}
	return float64(s.db.Metrics().BlockCache.Misses-before) / float64(count)
}

//test:unraced
func TestFoundKeysLoadNoOlderVersions(t *testing.T) {
	const firstReads = presenceMax/2 + 1 // which still take an iterator
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, vfs.NewMem())))
	fillLastLevel(t, s.db, 'K')
	fillFamily(t, s.db, 'K', 1)
	if blocks := readFound(t, s, 0, firstReads); blocks < 1.9 {
		t.Errorf("an iterator loads %.2f blocks for a key with two versions: the test shows nothing", blocks)
	}

	const reads = 20 * diskSampling
	counted := s.gets.fromDisk.Load()
	if blocks := readFound(t, s, firstReads, reads); blocks > 1.1 {
		t.Errorf("a key with two versions loads %.2f blocks", blocks)
	}
	if got := s.gets.fromDisk.Load() - counted; got != reads {
		t.Errorf("%d of %d reads count as reads from disk", got, reads)
	}
	counted = s.gets.fromDisk.Load()
	readFound(t, s, 0, firstReads)
	if got := s.gets.fromDisk.Load() - counted; got != 0 {
		t.Errorf("%d reads of cached blocks count as reads from disk", got)
	}

	if blocks := absentBlockReads(t, s, s, 'K'); blocks > 0.02 {
		t.Errorf("after many found keys, an absent one loads %.4f blocks", blocks)
	}
}
