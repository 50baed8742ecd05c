package tsdb

import (
	"bufio"
	"cmp"
	"context"
	"encoding/gob"
	"fmt"
	"io"
	"math"
	"os"
	"reflect"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/internal/spill"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

// appendPaths stores the series [from, to) of a metric with 20 labels, among them a unique path. Some are buckets.
func appendPaths(t *testing.T, db *DB, from, to int, at int64) {
	var b series.Batch
	for i := from; i < to; i++ {
		ls := []string{"__name__", "paths", "path", fmt.Sprintf("/%016x/%080d", uint64(i)*0x9e3779b97f4a7c15, i)}
		for k := range 18 {
			ls = append(ls, "label_"+strconv.Itoa(k), "a-value-of-pod-"+strconv.Itoa(i%7))
		}
		if i%3 == 0 {
			ls = append(ls, "le", strconv.Itoa(i%11))
		}
		b.AddSeries(labels.FromStrings(ls...))
		b.AddSample(at+int64(i), 0, float64(i))
		if len(b.Rows) == 1000 || i == to-1 {
			mustAppend(t, db, 0, &b)
			b.Reset()
		}
	}
	appendPoints(t, db, labels.FromStrings("__name__", "up"), point{at, 1})
}

func openWithJobBytes(t *testing.T, store kv.Store, bytes int64) *DB {
	o := testOptions()
	o.Memory = Memory{JobBytes: bytes, SpillFolder: t.TempDir()}
	db := openDB(t, store, o)
	db.readable.ListBytesMax = bytes
	return db
}

func walkUsage(t *testing.T, db *DB, d Deletion, visit func(labels.Labels, series.Usage)) error {
	q, err := db.Querier(0, d.Min, d.Max)
	if err != nil {
		return err
	}
	defer q.Close()
	return q.Usage(t.Context(), d.Selectors, nil, func(ls labels.Labels, use series.Usage) error {
		visit(ls, use)
		return nil
	})
}

// The same series lie in windows without samples, in a sealed generation, in flushes and in memory.
//
//test:unraced
func TestDeletionsAndPreviewsDoNotDependOnMemory(t *testing.T) {
	at := testNow.UnixMilli() - dayMillis + 1
	ranged := deletionOf(t, "path", "/[1-9].*")
	ranged.Min, ranged.Max = at-dayMillis+10_000, at+1500
	run := func(jobBytes int64) (seen []any) {
		store := memkv.New(memkv.Options{})
		db := openWithJobBytes(t, store, jobBytes)
		appendPaths(t, db, 0, 1500, at-dayMillis)
		appendPaths(t, db, 500, 1000, at-dayMillis+20_000)
		mustSeal(t, db)
		setDownsampling(t, db)
		if _, err := db.Downsample(t.Context()); err != nil {
			t.Fatal(err)
		}
		dropRaw(t, db)
		appendPaths(t, db, 1000, 2500, at)
		mustSeal(t, db)
		for i := range 3 {
			mustFlush(t, db)
			appendPaths(t, db, 2000+500*i, 3000+500*i, at+int64(i))
		}
		for _, d := range []Deletion{deletionOf(t, "path", "/[ab].*"), ranged, deletionOf(t, "__name__", "paths")} {
			previewed := uint64(0)
			failed := walkUsage(t, db, d, func(ls labels.Labels, use series.Usage) {
				seen = append(seen, fmt.Sprint(ls, use.Samples, use.First, use.Last))
				previewed++
			})
			r, err := db.Delete(t.Context(), d)
			whole := d.Max == math.MaxInt64
			if cmp.Or(failed, err) != nil || r.Series == 0 || whole && r.Series != previewed || whole != (r.Warning == "") {
				t.Fatalf("%+v, %v; the preview has %d series, %v", r, err, previewed, failed)
			}
			r.BytesFreed = 0 // with little memory, timestamps may be stored twice
			checked, err := Check(t.Context(), store, CheckOptions{})
			if err != nil || checked.Damaged > 0 {
				t.Fatal(err, checked.Damage)
			}
			seen = append(seen, r, checked.SealedDigest, checked.Series, checked.Samples)
		}
		return seen
	}
	got, want := run(64<<10), run(0)
	for i := range want {
		if !reflect.DeepEqual(got[i], want[i]) {
			t.Fatalf("result %d is %+v, want %+v", i, got[i], want[i])
		}
	}
}

func TestCountOfSeriesOutlastsAFullDisk(t *testing.T) {
	for free, want := range map[int64]uint64{math.MaxInt64: 15_000, 0: 10_000} {
		disk := spill.NewDisk(spill.Folder(t.TempDir()).Create, spill.DiskOptions{Free: func() int64 { return free }})
		d := newDistinctSeries(spill.Budget{Bytes: 64 << 10, Disk: disk}, nil)
		for _, first := range []int{0, 5000} {
			for i := range 10_000 {
				d.add(series.Labels(strconv.Itoa(first + i)))
			}
			d.endPartition()
		}
		if n, err := d.total(); n != want || (err != nil) != (free == 0) {
			t.Errorf("with %d bytes free: %d series, %v", free, n, err)
		}
		d.close()
	}
}

// probedStore measures the live heap from within its readers, at growing distances. New rows do
// not count: its tables are files, and it takes off what an ingest adds.
type probedStore struct {
	*memkv.Store
	t                           *testing.T
	reads, next, peak, ingested atomic.Int64
}

type probedTable struct {
	kv.Table // gets the rows at the ingest
	file     *os.File
	buffer   *bufio.Writer
	rows     *gob.Encoder
	count    int
}

func (s *probedStore) NewTable() (kv.Table, error) {
	table, failed := s.Store.NewTable()
	file, err := os.CreateTemp(s.t.TempDir(), "")
	s.t.Cleanup(func() { file.Close() })
	buffer := bufio.NewWriter(file)
	return &probedTable{Table: table, file: file, buffer: buffer, rows: gob.NewEncoder(buffer)}, cmp.Or(failed, err)
}

func (t *probedTable) Set(key, value []byte) error {
	t.count++
	return t.rows.Encode([2][]byte{key, value})
}

func (t *probedTable) Finish() error { return t.buffer.Flush() }

func (s *probedStore) Ingest(ctx context.Context, tables []kv.Table) error {
	before := s.live()
	defer func() { s.ingested.Add(s.live() - before) }()
	var filled []kv.Table
	for _, table := range tables {
		t := table.(*probedTable)
		rows := gob.NewDecoder(io.NewSectionReader(t.file, 0, math.MaxInt64))
		for range t.count {
			var row [2][]byte
			if err := rows.Decode(&row); err != nil {
				return err
			}
			if err := t.Table.Set(row[0], row[1]); err != nil {
				return err
			}
		}
		if err := t.Table.Finish(); err != nil {
			return err
		}
		filled = append(filled, t.Table)
	}
	return s.Store.Ingest(ctx, filled)
}

type probedIterator struct {
	kv.Iterator
	store *probedStore
}

func (s *probedStore) Scan(lower, upper []byte) (kv.Iterator, error) {
	it, err := s.Store.Scan(lower, upper)
	return probedIterator{it, s}, err
}

func (it probedIterator) Value() []byte {
	it.store.read()
	return it.Iterator.Value()
}

func (s *probedStore) read() {
	if n := s.reads.Add(1); n == s.next.Load() {
		s.next.Store(n + n/2)
		s.peak.Store(max(s.peak.Load(), s.live()))
	}
}

func (s *probedStore) live() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc) - s.ingested.Load()
}

// growth returns how far a job raises the live heap.
func (s *probedStore) growth(job func() error) (int64, error) {
	runtime.GC() // pools take two collections
	before := s.live()
	s.peak.Store(before)
	s.reads.Store(0)
	s.next.Store(100)
	defer s.next.Store(0)
	err := job()
	return s.peak.Load() - before, err
}

// TestUpkeepOfManySeriesIsBounded takes another number of series from VARVE_UPKEEP_SERIES.
//
//test:unraced
func TestUpkeepOfManySeriesIsBounded(t *testing.T) {
	if testing.Short() {
		t.Skip("it collects the garbage over a hundred times")
	}
	const jobBytes = 2 << 20
	n := seeds.Count(t, "VARVE_UPKEEP_SERIES", 20_000, 200_000)
	for _, sealed := range []bool{false, true} {
		t.Run(fmt.Sprint("sealed=", sealed), func(t *testing.T) {
			store := &probedStore{Store: memkv.New(memkv.Options{}), t: t}
			db, at := openWithJobBytes(t, store, jobBytes), testNow.UnixMilli()-dayMillis
			for from := 0; from < n; from += 10_000 {
				appendPaths(t, db, from, from+10_000, at)
				mustFlush(t, db)
			}
			appendPaths(t, db, 0, 100, at-dayMillis)
			if mustFlush(t, db); sealed {
				mustSeal(t, db)
			}
			measure := func(name string, job func() error) {
				grown, err := store.growth(job)
				t.Logf("%s: %d KiB", name, grown>>10)
				if err != nil || grown > jobBytes {
					t.Errorf("%s takes more than its budget, or fails: %v", name, err)
				}
			}
			measure("scrub", func() (err error) {
				o := ScrubOptions{Pace: func(int) error { store.read(); return nil }}
				for from := []byte{keyspace.Partitions}; err == nil && from[0] == keyspace.Partitions; {
					from, err = db.Scrub(t.Context(), from, o)
				}
				return err
			})
			all := deletionOf(t, "__name__", "paths")
			measure("export", func() error {
				_, err := db.Export(t.Context(), PartitionKey{Start: db.window(at)}, func(series.Labels) bool { return true }, func(_, _ []byte) error { return nil })
				return err
			})
			deleted := 0
			for _, d := range []Deletion{deletionOf(t, "path", "/[0-2].*"), all} {
				measure("delete "+SelectorText(d.Selectors[0]), func() error {
					r, err := db.Delete(t.Context(), d)
					deleted += int(r.Series)
					return err
				})
			}
			if left := readAll(t, db, 0); deleted != n || len(left) != 1 {
				t.Errorf("%d series were deleted, and %d are left", deleted, len(left))
			}
		})
	}
}
