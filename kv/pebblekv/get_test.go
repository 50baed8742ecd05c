package pebblekv

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv"
)

const filterRows = 12_000 // of 400 bytes

// numbered returns the key of a row; only even numbers are written.
func numbered(family byte, n int) []byte { return fmt.Appendf(nil, "%c%08d", family, n) }

// fillFamily writes every step-th row of a family into a table of the first level.
func fillFamily(t testing.TB, db *pebble.DB, family byte, step int) {
	t.Helper()
	random, value, b := rand.NewChaCha8([32]byte{family}), make([]byte, 400), db.NewBatch()
	for i := 0; i < filterRows; i += step {
		_, err := random.Read(value)
		if err = errors.Join(err, b.Set(numbered(family, 2*i), value, nil)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(b.Commit(pebble.NoSync), db.Flush()); err != nil {
		t.Fatal(err)
	}
}

// fillLastLevel writes a family twice, so that the compaction has to write its tables.
func fillLastLevel(t testing.TB, db *pebble.DB, family byte) {
	t.Helper()
	fillFamily(t, db, family, 1)
	fillFamily(t, db, family, 1000)
	if err := db.Compact(context.Background(), []byte{family}, []byte{family + 1}, false); err != nil {
		t.Fatal(err)
	}
}

// absentBlockReads returns the blocks read from disk for each read of an absent key.
func absentBlockReads(t *testing.T, s *Store, r kv.Reader, family byte) float64 {
	t.Helper()
	const reads = 3000
	before := s.db.Metrics().BlockCache.Misses
	for i := range reads {
		if _, err := r.Get(numbered(family, 2*(i*filterRows/reads)+1)); !errors.Is(err, kv.ErrNotFound) {
			t.Fatalf("get: %v", err)
		}
	}
	return float64(s.db.Metrics().BlockCache.Misses-before) / reads
}

//test:unraced
func TestAbsentKeysReadNoBlocks(t *testing.T) {
	const readsMax = 0.02
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, vfs.NewMem())))
	for _, family := range []byte("KS") {
		fillLastLevel(t, s.db, family)
		for range 3 {
			fillFamily(t, s.db, family, 20)
		}
		snapshot := s.Snapshot()
		reads := absentBlockReads(t, s, snapshot, family)
		t.Logf("family %c: %.4f block reads for an absent key", family, reads)
		if reads > readsMax {
			t.Errorf("family %c: %.4f block reads for an absent key, want at most %v", family, reads, readsMax)
		}
		if err := snapshot.Close(); err != nil {
			t.Fatal(err)
		}
	}
	s.gets.resumeAt.Store(1 << 62) // planted: filters off
	reads := absentBlockReads(t, s, s, 'K')
	t.Logf("filters off: %.4f block reads for an absent key", reads)
	if reads <= readsMax {
		t.Errorf("without filters an absent key costs %.4f block reads: the test shows nothing", reads)
	}
	s.gets.resumeAt.Store(0)
	for i := 0; i < filterRows; i += 97 {
		if value, err := s.Get(numbered('S', 2*i)); err != nil || len(value) != 400 {
			t.Fatalf("row %d: %d bytes, %v", i, len(value), err)
		}
	}
}

// filterBytes returns the bytes of the filters in the tables of a family.
func filterBytes(t *testing.T, s *Store, family byte) (sum uint64) {
	t.Helper()
	all, err := s.db.SSTables(pebble.WithProperties(), pebble.WithKeyRangeFilter([]byte{family}, []byte{family + 1}))
	if err != nil {
		t.Fatal(err)
	}
	for _, level := range all {
		for _, table := range level {
			sum += table.Properties.FilterSize
		}
	}
	return sum
}

func ingestKeys(t *testing.T, s *Store, keys ...string) {
	t.Helper()
	table, err := s.NewTable()
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range keys {
		err = errors.Join(err, table.Set([]byte(key), []byte("1")))
	}
	if err = errors.Join(err, table.Finish(), s.Ingest(context.Background(), []kv.Table{table})); err != nil {
		t.Fatal(err)
	}
}

//test:unraced
func TestOnlyKeyValueTablesGetFilters(t *testing.T) {
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, vfs.NewMem())))
	ingestKeys(t, s, "Pa", "Pb")
	if n := filterBytes(t, s, 'P'); n != 0 {
		t.Errorf("ingested samples have filters of %d bytes", n)
	}
	for _, family := range []string{"J", "K", "S", "V"} {
		ingestKeys(t, s, family+"b", family+"z")
		saved := s.db.Metrics().Filter.Hits
		if _, err := s.Get([]byte(family + "m")); !errors.Is(err, kv.ErrNotFound) || s.db.Metrics().Filter.Hits != saved+1 {
			t.Errorf("family %s: no filter saved the read of an absent key: %v", family, err)
		}
	}
	fillLastLevel(t, s.db, 'P')
	if n := filterBytes(t, s, 'P'); n > 2 {
		t.Errorf("compacted samples have filters of %d bytes", n)
	}
	ingestKeys(t, s, "Ra", "Sa") // a table of two families
	wantValue(t, s, "Sa", "1")
}

// TestTablesWithAnUnknownFilterAreRead reads tables that were written with the first release's options.
//
//test:unraced
func TestTablesWithAnUnknownFilterAreRead(t *testing.T) {
	files := vfs.NewMem()
	mustClose(t, mustOpen(t, testDir, testOptions(t, files)))
	options := testOptions(t, files).withDefaults().pebbleOptions()
	options.FS, options.Logger = files, newEvents(Options{}.withDefaults())
	for i := range options.Levels {
		options.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	options.Levels[levels-1].FilterPolicy = pebble.NoFilterPolicy
	old, err := pebble.Open(testDir, options)
	if err != nil {
		t.Fatal(err)
	}
	fillLastLevel(t, old, 'S')
	fillFamily(t, old, 'K', 2)
	if err := old.Close(); err != nil {
		t.Fatal(err)
	}
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, files)))
	for _, family := range []byte("KS") {
		if value, err := s.Get(numbered(family, 400)); err != nil || len(value) != 400 {
			t.Errorf("family %c: %d bytes, %v", family, len(value), err)
		}
	}
}

// TestDamageBelowCostsNoRow damages the filter and the first block of a table in the last level.
func TestDamageBelowCostsNoRow(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir, testOptions(t, nil))
	fillLastLevel(t, s.db, 'K')
	all, err := s.db.SSTables(pebble.WithProperties())
	if err != nil {
		t.Fatal(err)
	}
	table := all[levels-1][0]
	filter := layoutOf(t, s, fileOf(&table)).Filter[0]
	put(t, s, kv.Sync, string(numbered('K', 0)), "newer")
	mustClose(t, s)
	file, err := os.OpenFile(fmt.Sprintf("%s/%s.sst", dir, table.FileNum), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	inFilter := filter.Offset + filter.Length/2
	for _, offset := range []uint64{100, inFilter} {
		if _, err := io.WriteString(io.NewOffsetWriter(file, int64(offset)), "damage"); err != nil {
			t.Fatal(err)
		}
	}
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
	s = closeAtEnd(t, mustOpen(t, dir, testOptions(t, nil)))
	wantValue(t, s, string(numbered('K', 0)), "newer")
	if _, err := s.Get(numbered('K', 2)); !errors.Is(err, kv.ErrCorrupt) {
		t.Errorf("a row of the damaged block: %v", err)
	}
	if value, err := s.Get(numbered('K', 2000)); err != nil || len(value) != 400 {
		t.Errorf("a row of a sound block: %d bytes, %v", len(value), err)
	}
	if _, err := s.Get(numbered('K', 2001)); !errors.Is(err, kv.ErrNotFound) {
		t.Errorf("an absent row: %v", err)
	}
	if found := s.DamagedBlocks(); len(found) != 2 {
		t.Errorf("damaged blocks: %v, want the filter and a block of rows", found)
	}
}

func TestFiltersPauseWhenTheyDoNotFit(t *testing.T) {
	filteredShare := func(diskBytes int64, valueBytes int) float64 {
		var g pointReads
		g.prepare(cacheBytesMin)
		for range 100_000 {
			if g.useFilters(nil) {
				g.count(diskBytes, valueBytes)
			}
		}
		return 1 - float64(g.unfiltered.Load())/float64(g.total.Load())
	}
	if share := filteredShare(blockBytes, 100); share != 1 {
		t.Errorf("reads of one block each: %v use filters", share)
	}
	if share := filteredShare(1<<20, 1<<20); share != 1 {
		t.Errorf("reads of large values: %v use filters", share)
	}
	if share := filteredShare(1<<20, 0); share == 0 || share > 0.002 {
		t.Errorf("reads that load a filter each: %v use filters", share)
	}
}

func BenchmarkGet(b *testing.B) {
	s := closeAtEnd(b, mustOpen(b, testDir, testOptions(b, vfs.NewMem())))
	fillLastLevel(b, s.db, 'K')
	for name, resumeAt := range map[string]int64{"filtered": 0, "unfiltered": 1 << 62} {
		for odd, kind := range []string{"present", "absent"} {
			b.Run(name+"/"+kind, func(b *testing.B) {
				s.gets.resumeAt.Store(resumeAt)
				for i := 0; b.Loop(); i++ {
					if _, err := s.Get(numbered('K', 2*(i*7919%filterRows)+odd)); (err == nil) != (odd == 0) {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

func TestFilterBytes(t *testing.T) {
	w := levelFilter(0).NewWriter(pebble.TableFilter)
	w.AddKey([]byte("Ka"))
	w.AddKey([]byte("Kb"))
	const golden = "0000041080000100040001000010020000040004000041008000000400000024"
	if got := fmt.Sprintf("%x", w.Finish(nil)); got != golden {
		t.Errorf("filter: %s, want %s", got, golden)
	}
}

//test:unraced
func TestFalsePositives(t *testing.T) {
	const keys = 50_000
	for level, percentMax := range map[int]float64{0: 0.1, levels - 1: 0.7} {
		policy := levelFilter(level)
		w := policy.NewWriter(pebble.TableFilter)
		for i := range keys {
			w.AddKey(numbered('K', 2*i))
		}
		filter, passed := w.Finish(nil), 0
		for i := range 2 * keys {
			if policy.MayContain(pebble.TableFilter, filter, numbered('K', i)) {
				passed++
			} else if i%2 == 0 {
				t.Fatalf("level %d: key %d is excluded", level, i)
			}
		}
		percent := 100 * float64(passed-keys) / keys
		t.Logf("level %d: %.3f %% false positives", level, percent)
		if percent > percentMax {
			t.Errorf("level %d: %.3f %% false positives, want at most %v", level, percent, percentMax)
		}
	}
}

// TestFilteredReadsMissNoRow compares point reads with a model, in the store and in snapshots.
//
//test:unraced
func TestFilteredReadsMissNoRow(t *testing.T) {
	const keys = 200
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, vfs.NewMem())))
	random, model := rand.New(rand.NewPCG(1, 2)), map[int]string{}
	compare := func(r kv.Reader, model map[int]string) {
		for n := range keys {
			if got, err := r.Get(numbered('K', n)); string(got) != model[n] || err != nil && !errors.Is(err, kv.ErrNotFound) {
				t.Fatalf("row %d: %q, %v; want %q", n, got, err, model[n])
			}
		}
	}
	for step := range 300 {
		snapshot, before := s.Snapshot(), maps.Clone(model)
		from, value := random.IntN(keys), fmt.Sprint(step)
		to := min(from+1+random.IntN(30), keys)
		lower, upper := numbered('K', from), numbered('K', to)
		inRange := func(n int, _ string) bool { return from <= n && n < to }
		var b kv.Batch
		var err error
		switch random.IntN(9) {
		case 0:
			b.DeleteRange(lower, upper)
			maps.DeleteFunc(model, inRange)
		case 1:
			b.Delete(lower)
			delete(model, from)
		case 2: // it cuts tables, also for snapshots
			err = errors.Join(s.db.Flush(), s.Excise(t.Context(), lower, upper))
			maps.DeleteFunc(model, inRange)
			maps.DeleteFunc(before, inRange)
		case 3:
			ingestKeys(t, s, string(lower))
			model[from] = "1"
		case 4:
			err = s.db.Compact(t.Context(), lower, upper, false)
		case 5:
			err = s.db.Flush()
		default:
			for n := from; n < to; n += 2 {
				b.Set(numbered('K', n), []byte(value))
				model[n] = value
			}
		}
		if err = errors.Join(err, s.Apply(&b, kv.NoSync)); err != nil {
			t.Fatal(err)
		}
		compare(s, model)
		compare(snapshot, before)
		if err := snapshot.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if s.db.Metrics().Filter.Hits == 0 || s.gets.unfiltered.Load() > 0 {
		t.Error("the reads did not use the filters")
	}
}
