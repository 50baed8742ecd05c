package tsdb

import (
	"fmt"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv/pebblekv"
)

// damagedFolder has a day of 3,000 series in two flushes, sealed or not. It is closed.
func damagedFolder(t *testing.T, sealed bool) (*vfs.MemFS, map[string][]chunks.Sample) {
	t.Helper()
	files := vfs.NewMem()
	store, err := pebblekv.Open("data", pebblekv.Options{FS: files, Reserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	db := openDB(t, store, testOptions())
	r := rand.New(rand.NewPCG(1, 2))
	truth := sealTruth{}
	for part := range int64(2) {
		var rows []sent
		for i := range 3000 {
			row := sent{labels: labels.FromStrings("__name__", fmt.Sprint("metric_", i/500), "i", fmt.Sprint(i))}
			for n := range int64(10) {
				row.samples = append(row.samples, chunks.FloatSample(testNow.UnixMilli()-(part*10+n)*1000, r.Float64()))
			}
			rows = append(rows, row)
		}
		mustAppend(t, db, 0, toBatch(rows))
		truth.join(0, rows)
		mustFlush(t, db)
	}
	if sealed {
		mustSeal(t, db)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	return files, truth.all(0)
}

// mustBePart expects nothing that was not written, and returns how many samples there are.
func mustBePart(t *testing.T, got, truth map[string][]chunks.Sample) (n int) {
	t.Helper()
	for name, list := range got {
		want := truth[name]
		for _, s := range list {
			at, found := slices.BinarySearchFunc(want, s.Time, func(s chunks.Sample, at int64) int { return int(s.Time - at) })
			if !found || compareModel(want[at], s) != 0 {
				t.Fatalf("series %s has a sample that was not written: %s", name, describe(s))
			}
		}
		n += len(list)
	}
	return n
}

// TestDamagedBlockCostsItself damages each large table of a day at a few places. Nearly all
// of the day is still read, with a warning if anything is missing, and is there as well when
// the day has been sealed.
//
//test:unraced
func TestDamagedBlockCostsItself(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.Of(t), 1))
	for _, sealed := range []bool{false, true} {
		files, truth := damagedFolder(t, sealed)
		all := mustBePart(t, truth, truth)
		for _, name := range tableFiles(t, files) {
			size := tableSize(t, files, name)
			if size < 16<<10 {
				continue
			}
			for _, at := range []int{0, size / 2, r.IntN(size * 3 / 4)} {
				t.Run(fmt.Sprintf("sealed=%v/%s@%d", sealed, name, at), func(t *testing.T) {
					broken := vfs.NewMem()
					if ok, err := vfs.Clone(files, broken, "data", "data", vfs.CloneSync); err != nil || !ok {
						t.Fatal(err)
					}
					b, err := broken.UnsafeGetFileDataBuffer(path.Join("data", name))
					if err != nil {
						t.Fatal(err)
					}
					for i := range 4 {
						b[at+i*5] ^= 0x55
					}
					readDamagedDay(t, broken, truth, all)
				})
			}
		}
	}
}

func tableSize(t *testing.T, files vfs.FS, name string) int {
	t.Helper()
	info, err := files.Stat(path.Join("data", name))
	if err != nil {
		t.Fatal(err)
	}
	return int(info.Size())
}

func readDamagedDay(t *testing.T, files vfs.FS, truth map[string][]chunks.Sample, all int) {
	store, err := pebblekv.Open("data", pebblekv.Options{FS: files, Reserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	}()
	db, err := Open(t.Context(), store, testOptions())
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	read := func(when string) int {
		got, warnings, err := answer(db, 0, math.MinInt64, math.MaxInt64)
		if err != nil {
			t.Fatalf("%s: %v", when, err)
		}
		n := mustBePart(t, got, truth)
		if n < all && warnings == 0 {
			t.Errorf("%s: %d samples of %d, and no warning", when, n, all)
		}
		return n
	}
	first := read("at first")
	if again := read("again"); again != first {
		t.Errorf("%d samples, then %d", first, again)
	}
	blocks := store.DamagedBlocks()
	if _, err := db.Seal(t.Context()); err != nil {
		t.Errorf("seal: %v", err)
	}
	after := read("sealed")
	t.Logf("%d samples of %d, %d when sealed, %+v", first, all, after, blocks)
	if after < first || after < all/2 {
		t.Errorf("%d samples of %d, %d when sealed", first, all, after)
	}
	parts, err := db.DamagedParts()
	if err != nil || after < all && len(parts) == 0 {
		t.Errorf("nothing is said to be damaged, %v", err)
	}
}
