package tsdb

import (
	"context"
	"fmt"
	"hash/crc32"
	"runtime"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
)

// appendWideSeries stores a sample for each of n series with 20 labels, of which some have a value for each series.
func appendWideSeries(t testing.TB, db *DB, n, unique int) {
	var b series.Batch
	pairs := []string{"__name__", "requests"}
	for k := range 19 {
		pairs = append(pairs, fmt.Sprintf("label_%02d", k), "")
	}
	values := make([]string, 100)
	for i := range values {
		values[i] = fmt.Sprint("ordinary-value-", i)
	}
	for i := range n {
		for k := range 19 {
			pairs[3+2*k] = values[i%(1+k%3*k)]
			if k >= 8 && k < 8+unique {
				pairs[3+2*k] = fmt.Sprintf("/api/v1/organizations/accounts/%016x/%050d", uint64(i)*0x9e3779b97f4a7c15, i)
			}
		}
		b.AddSeries(labels.FromStrings(pairs...))
		b.AddSample(testNow.UnixMilli(), 0, float64(i))
		if i%100 == 0 {
			b.AddEncodedExemplar(testNow.UnixMilli(), 1, nil)
		}
		if len(b.Rows) == 1000 || i == n-1 {
			mustAppend(t, db, series.DefaultTenant, &b)
			b.Reset()
		}
	}
}

// weighedTables is a store whose tables keep only a checksum. They measure the live heap now and then.
type weighedTables struct {
	*memkv.Store
	rows int
	sum  uint32
	peak uint64
}

func collectedHeap() (m runtime.MemStats) {
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m
}

func (w *weighedTables) NewTable() (kv.Table, error)              { return w, nil }
func (w *weighedTables) Ingest(context.Context, []kv.Table) error { return nil }
func (w *weighedTables) Size() uint64                             { return 0 }
func (w *weighedTables) Finish() error                            { return nil }
func (w *weighedTables) Abandon()                                 {}

func (w *weighedTables) Set(key, value []byte) error {
	w.sum = crc32.Update(crc32.Update(w.sum, crc32.IEEETable, key), crc32.IEEETable, value)
	if w.rows++; w.rows%30_000 == 0 {
		w.peak = max(w.peak, collectedHeap().HeapAlloc)
	}
	return nil
}

//test:unraced
func TestFlushTakesLittleMemory(t *testing.T) {
	const n = 70_000
	for _, c := range []struct {
		unique int
		live   uint64 // bytes a series
		sum    uint32 // of the stored rows
	}{{1, 64, 0xba35fab8}, {5, 96, 0xe64c66d8}} {
		store := &weighedTables{Store: memkv.New(memkv.Options{})}
		db := openDB(t, store, testOptions())
		appendWideSeries(t, db, n, c.unique)
		runtime.GC() // empties pools
		before := collectedHeap()
		mustFlush(t, db)
		live := (store.peak - before.HeapAlloc) / n
		all := (collectedHeap().TotalAlloc - before.TotalAlloc) / n
		t.Logf("%d unique labels: %d bytes a series are live, %d allocated", c.unique, live, all)
		if live > c.live || all > 3*c.live {
			t.Errorf("want at most %d and %d", c.live, 3*c.live)
		}
		if store.sum != c.sum {
			t.Errorf("the rows have the checksum %#x, want %#x", store.sum, c.sum)
		}
	}
}

func BenchmarkFlushOfNewWideSeries(b *testing.B) {
	const n = 300_000
	for range b.N {
		b.StopTimer()
		store, err := pebblekv.Open(b.TempDir(), pebblekv.Options{})
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { store.Close() })
		db := openDB(b, store, testOptions())
		appendWideSeries(b, db, n, 1)
		b.StartTimer()
		mustFlush(b, db)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/series")
}
