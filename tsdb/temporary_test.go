package tsdb

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

func TestLastingBytesErrLow(t *testing.T) {
	generation := func(id int64, bytes uint64, sealed *block.Sealed) block.Generation {
		return block.Generation{ID: block.ID{Start: id}, Flushes: []block.Summary{{ChunkBytes: bytes, Sealed: sealed}}}
	}
	flush, fast := generation(1, 9e6, nil), generation(2, 3e6, &block.Sealed{})
	large, small := generation(3, 2e6, &block.Sealed{}), generation(4, 100, &block.Sealed{})
	main, late := generation(5, 2e6, &block.Sealed{}), generation(6, 5e4, &block.Sealed{})
	main.Flushes[0].NewSeries, main.Flushes[0].Samples = 1000, 2e6
	late.Flushes[0].NewSeries, late.Flushes[0].Samples = 25, 5e4
	for name, c := range map[string]struct {
		generations []block.Generation
		want        uint64
	}{
		"flushes":                 {[]block.Generation{flush}, 0},
		"late flushes":            {[]block.Generation{large, flush}, 2e6},
		"late samples that stay":  {[]block.Generation{main, late}, 205e4},
		"two seals":               {[]block.Generation{large, small}, 2e6},
		"a fast seal that stays":  {[]block.Generation{fast}, 3e6},
		"a fast seal to be fused": {[]block.Generation{fast, large}, 2e6},
		"a small day":             {[]block.Generation{small}, 100},
		"a small day and flushes": {[]block.Generation{small, flush}, 0},
	} {
		var sizes []uint64
		for _, g := range c.generations {
			sizes = append(sizes, g.Flushes[0].ChunkBytes)
		}
		if got := lastingBytes(c.generations, sizes, map[block.ID]bool{fast.ID: true}); got != c.want {
			t.Errorf("%s: %d bytes last, want %d", name, got, c.want)
		}
	}
}

func TestSealSoonMergesAnOpenPartitionOnce(t *testing.T) {
	db := openDB(t, memkv.New(memkv.Options{}), testOptions())
	afterSeals := func() []Partition {
		t.Helper()
		if err := db.SealDue(t.Context()); err != nil {
			t.Fatal(err)
		}
		parts, err := db.Partitions()
		if err != nil || len(parts) != 1 {
			t.Fatal(parts, err)
		}
		return parts
	}
	for i := range int64(2) {
		appendPoints(t, db, labels.FromStrings("__name__", "up"), point{testNow.UnixMilli() + i, 1})
		mustFlush(t, db)
		parts := afterSeals()
		if parts[0].Temporary == 0 {
			t.Fatalf("a flush has no temporary bytes: %+v", parts)
		}
		db.Compactions().SealSoon(parts)
		if p := afterSeals()[0]; p.Temporary > 0 || p.Generations != 1 {
			t.Fatalf("after the seal: %+v", p)
		}
	}
}

//test:unraced
func TestFlushesOfManyDaysInflateNoOtherGeneration(t *testing.T) {
	for _, shape := range []struct{ series, samples int }{{66, 288}, {20, 288}} {
		store, err := pebblekv.Open(t.TempDir(), pebblekv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = store.Close() })
		o, now := testOptions(), testNow
		o.Now = func() time.Time { return now }
		db := openDB(t, store, o)
		write := func(name string, count int) {
			random := rand.New(rand.NewPCG(1, 1))
			var batch series.Batch
			for i := range count {
				batch.AddSeries(labels.FromStrings("__name__", name, "i", strconv.Itoa(i)))
				for n := range int64(16 * shape.samples) {
					batch.AddSample(db.window(testNow.UnixMilli())-20*dayMillis+n*dayMillis/int64(shape.samples), 0, random.Float64())
				}
			}
			mustAppend(t, db, series.DefaultTenant, &batch)
			mustFlush(t, db)
		}
		lasting := func() (sum uint64) {
			parts, err := db.Partitions()
			if err != nil {
				t.Fatal(err)
			}
			for _, p := range parts {
				sum += p.Bytes - p.Temporary
			}
			return sum
		}
		write("a", shape.series)
		mustSeal(t, db)
		first := lasting()
		write("a", shape.series)
		repeated := lasting()
		now = now.Add(time.Minute)
		if err := db.SealDue(t.Context()); err != nil {
			t.Fatal(err)
		}
		merged := lasting()
		write("b", 1)
		late := lasting()
		values := uint64(16 * shape.series * shape.samples * 6)
		if max(repeated, merged, late) > first*102/100 || min(first, merged) < values {
			t.Errorf("%v: %d bytes count at first, and then %d, %d and %d", shape, first, repeated, merged, late)
		}
	}
}
