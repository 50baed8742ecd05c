package pebblekv

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv"
)

// flushRows writes a row of each size, and flushes them.
func flushRows(t *testing.T, s *Store, family byte, sizes []int) {
	t.Helper()
	var b kv.Batch
	for i, size := range sizes {
		b.Set(numbered(family, i), []byte(strings.Repeat("v", size)))
	}
	if err := errors.Join(s.Apply(&b, kv.NoSync), s.db.Flush()); err != nil {
		t.Fatal(err)
	}
}

func TestBlockSizeFollowsTheFamily(t *testing.T) {
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, vfs.NewMem())))
	for _, c := range []struct {
		family          byte
		rowBytes, block int
	}{{'K', 1000, smallBlockBytes}, {'Z', 100, smallBlockBytes}, {'J', 1000, blockBytes}, {'P', 1000, blockBytes}} {
		const total = 300_000
		flushRows(t, s, c.family, slices.Repeat([]int{c.rowBytes}, total/c.rowBytes))
		tables, err := s.db.SSTables(pebble.WithProperties(), pebble.WithKeyRangeFilter([]byte{c.family}, []byte{c.family + 1}))
		if err != nil {
			t.Fatal(err)
		}
		properties := slices.Concat(tables...)[0].Properties
		if size := total / int(properties.NumDataBlocks); size < c.block*3/4 || size > c.block*5/4 {
			t.Errorf("family %c: a block has %d bytes of values, want about %d", c.family, size, c.block)
		}
		if name := properties.KeySchemaName; name != "DefaultKeySchema(leveldb.BytewiseComparator,16)" {
			t.Errorf("family %c: older releases do not know the key schema %s", c.family, name)
		}
	}
}

func TestSmallRowsShareNoBlockWithLargeOnes(t *testing.T) {
	const large = 256 << 10
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, vfs.NewMem())))
	for _, family := range []byte("KJ") {
		flushRows(t, s, family, []int{5, large, 5, large, 5})
		for _, n := range []int{0, 2, 4} {
			wantValue(t, s, string(numbered(family, n)), "vvvvv")
		}
		if loaded := s.db.Metrics().BlockCache.Size; loaded == 0 || loaded >= large {
			t.Errorf("family %c: small reads have loaded %d bytes", family, loaded)
		}
	}
}

func TestRowsOfMixedSizesSurviveCompactions(t *testing.T) {
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, vfs.NewMem())))
	random, sizes := rand.New(rand.NewPCG(1, 2)), make([]int, 500)
	for i := range sizes {
		sizes[i] = random.IntN(1 << random.IntN(17))
	}
	flushRows(t, s, 'K', sizes)
	flushRows(t, s, 'K', sizes[:10])
	if err := s.db.Compact(t.Context(), []byte("K"), []byte("L"), false); err != nil {
		t.Fatal(err)
	}
	for i, size := range sizes {
		wantValue(t, s, string(numbered('K', i)), strings.Repeat("v", size))
	}
}

// TestScanGoesOnBehindADamagedIndex has a table whose index has two levels, as small blocks make it.
func TestScanGoesOnBehindADamagedIndex(t *testing.T) {
	const rows = 500
	for _, top := range []bool{false, true} {
		files := vfs.NewMem()
		s := mustOpen(t, testDir, testOptions(t, files))
		keys := make([]string, rows)
		for i := range keys {
			keys[i] = fmt.Sprintf("K%0500d%0500d", i, 0) // Long keys fill the index.
		}
		ingestKeys(t, s, keys...)
		name := names(t, files, "*.sst")[0]
		layout := layoutOf(t, s, name)
		if len(layout.Index) < 2 {
			t.Fatal("the index has one level")
		}
		put(t, s, kv.Sync, "L", "behind the table")
		mustClose(t, s)
		damaged := layout.Index[0]
		if top {
			damaged = layout.TopIndex
		}
		spoil(t, files, name, int(damaged.Offset))
		it, err := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, files))).Scan(nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		if it.SeekGE(nil) {
			t.Error("the damage was not met")
		}
		found := 0
		for ok := it.SeekGE(kv.BehindDamage(it.Err())); ok; ok = it.Next() {
			found++
		}
		if err := errors.Join(it.Err(), it.Close()); err != nil || found == 0 || (found == 1) != top {
			t.Errorf("top index damaged: %v; %d rows behind the damage, %v", top, found, err)
		}
	}
}

func layoutOf(t *testing.T, s *Store, name string) *sstable.Layout {
	t.Helper()
	table, err := s.openTable(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	layout, err := table.Layout()
	if err = errors.Join(err, table.Close()); err != nil {
		t.Fatal(err)
	}
	return layout
}
