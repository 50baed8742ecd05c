package tsdb

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/rollup"
	"github.com/varve-db/varve/tsdb/view"
)

func deletionOf(t *testing.T, name, pattern string) Deletion {
	return Deletion{Selectors: [][]*labels.Matcher{{matcher(t, labels.MatchRegexp, name, pattern)}}, Min: math.MinInt64, Max: math.MaxInt64}
}

func expectSound(t *testing.T, store kv.Reader) {
	t.Helper()
	if report, err := Check(t.Context(), store, CheckOptions{}); err != nil || report.Damaged > 0 {
		t.Fatalf("%v, %+v", err, report)
	}
}

// TestDeletionCopiesEachSealedGeneration has the same samples in two sealed generations and a flushed one.
func TestDeletionCopiesEachSealedGeneration(t *testing.T) {
	store, o := memkv.New(memkv.Options{}), testOptions()
	var log bytes.Buffer
	o.Log = slog.New(slog.NewTextHandler(&log, nil))
	db, never := openDB(t, store, o), openDB(t, memkv.New(memkv.Options{}), testOptions())
	others, at := backfill{40, 4, 1, 5}, testNow.UnixMilli()-dayMillis
	for i := range int64(3) {
		others.write(t, db)
		appendPoints(t, db, labels.FromStrings("__name__", "m1secret", "secret", "secret"), point{at, 1}, point{at + 1 + i, 1})
		mustFlush(t, db)
		if i == 2 {
			break
		}
		if _, err := db.sealPartition(t.Context(), sealPlan{Partition: view.Partition{Start: db.window(at)}}); err != nil {
			t.Fatal(err)
		}
	}
	r, err := db.Delete(t.Context(), deletionOf(t, "secret", ".+"))
	if err != nil || r.Samples != 4 || r.Series != 1 || r.Partitions != 1 || db.generationCount() != 3 || strings.Contains(log.String(), "WARN") {
		t.Fatalf("%+v, %v, %d generations\n%s", r, err, db.generationCount(), &log)
	}
	expectSound(t, store)
	for key, row := range sealedRows(t, store, 3) {
		if strings.Contains(key+row, "secret") {
			t.Errorf("the row %q has deleted labels", key)
		}
	}
	others.write(t, never)
	if !reflect.DeepEqual(readAll(t, db, 0), readAll(t, never, 0)) {
		t.Error("other series have changed")
	}
}

func TestDeletionMergesWhatHasDamagedPostings(t *testing.T) {
	store := memkv.New(memkv.Options{})
	db := openDB(t, store, testOptions())
	backfill{40, 4, 1, 5}.write(t, db)
	mustSeal(t, db)
	for key := range sealedRows(t, store, 1) {
		if strings.Contains(key, string(keyspace.AppendString(nil, "m2"))) {
			setRow(t, store, []byte(key), []byte{9})
		}
	}
	if r, err := db.Delete(t.Context(), deletionOf(t, "i", "7")); err != nil || r.Samples != 5 || len(readAll(t, db, 0)) != 39 {
		t.Fatalf("%+v, %v", r, err)
	}
	expectSound(t, store)
}

// windowsByLabels returns the windows of the only generation that has some.
func windowsByLabels(t *testing.T, db *DB) map[string]*window.Windows {
	v, err := db.current.Acquire()
	if err != nil {
		t.Fatal(err)
	}
	defer db.current.Release(v)
	all := rollup.NewStoredSeries(block.NewReader(db.store, v.Derived[0].Generation))
	cursor := all.NewWindowCursor(&block.WindowScratch{})
	defer cursor.Close()
	found := map[string]*window.Windows{}
	for {
		ls, ordinal, err := all.Next()
		if ls == nil && err == nil {
			return found
		}
		rows := new(window.Windows)
		if err := errors.Join(err, cursor.Read(ordinal, window.All, rows)); err != nil {
			t.Fatal(err)
		}
		found[string(ls.Get("i"))] = rows
	}
}

//test:unraced
func TestDeletionCopiesCellsOfWindows(t *testing.T) {
	store := memkv.New(memkv.Options{})
	db := openDB(t, store, testOptions())
	backfill{500, 3, 1, 30}.write(t, db)
	at := testNow.UnixMilli() - dayMillis
	appendPoints(t, db, labels.FromStrings("__name__", "a", "i", "own shape"), point{at + 7, 1})
	var b series.Batch
	b.AddSeries(labels.FromStrings("__name__", "z", "i", "histograms"))
	b.AddSample(at-3_600_000, 0, 1)
	for k := range int64(60) {
		h := &histogram.Histogram{Count: uint64(k + 1), PositiveSpans: []histogram.Span{{Length: 1}}, PositiveBuckets: []int64{k + 1}}
		b.AddHistogram(series.Histogram{Timestamp: at + k*720_000, Int: h})
	}
	mustAppend(t, db, 0, &b)
	mustSeal(t, db)
	err := db.SetDownsampling([]time.Duration{time.Hour})
	if _, failed := db.Downsample(t.Context()); err != nil || failed != nil {
		t.Fatal(err, failed)
	}
	dropRaw(t, db)
	want := windowsByLabels(t, db)
	for _, gone := range []string{"own shape", "250", "0|499", "histograms"} {
		if r, err := db.Delete(t.Context(), deletionOf(t, "i", gone)); err != nil || r.Partitions != 1 {
			t.Fatalf("%+v, %v", r, err)
		}
		for name := range strings.SplitSeq(gone, "|") {
			delete(want, name)
		}
		if !reflect.DeepEqual(windowsByLabels(t, db), want) {
			t.Fatalf("without %s the windows differ", gone)
		}
		expectSound(t, store)
	}
}

// interruptedStore calls meanwhile before each ingest that meanwhile does not cause itself.
type interruptedStore struct {
	*memkv.Store
	meanwhile func()
}

func (s *interruptedStore) Ingest(ctx context.Context, tables []kv.Table) error {
	if f := s.meanwhile; f != nil {
		s.meanwhile = nil
		f()
		s.meanwhile = f
	}
	return s.Store.Ingest(ctx, tables)
}

func TestLongDeletionHoldsUpNoWrite(t *testing.T) {
	store := &interruptedStore{Store: memkv.New(memkv.Options{})}
	db := openDB(t, store, testOptions())
	backfill{20, 2, 3, 2}.write(t, db)
	mustSeal(t, db)
	var progress [][2]int
	written := 0
	store.meanwhile = func() {
		r := db.deletions.others()[0]
		progress = append(progress, [2]int{r.Partitions, r.Affected})
		for range db.options.BacklogMax + 2 {
			written++
			appendPoints(t, db, labels.FromStrings("__name__", "new"), point{testNow.UnixMilli() - 2*dayMillis + int64(written), 1})
			mustFlush(t, db)
		}
	}
	if _, err := db.Delete(t.Context(), deletionOf(t, "i", "7")); err != nil {
		t.Fatal(err)
	}
	all := readAll(t, db, 0)
	if !slices.Equal(progress, [][2]int{{0, 3}, {1, 3}, {2, 3}}) || len(all) != 20 || len(all[`{__name__="new"}`]) != written {
		t.Errorf("progress %v, %d series", progress, len(all))
	}
}

func TestEpochsBehindADeletionAreBounded(t *testing.T) {
	l, leader, _, _ := replicated(t)
	l.replicas = l.replicas[:1]
	leader.options.EpochBytesMax = 8 << 20
	held := l.epoch
	leader.Hold(held)
	for leader.backlog() < leader.options.BacklogMax {
		mustAppend(t, leader, 0, sharedBatch(0, 1, testNow.UnixMilli()))
		mustFlush(t, leader)
		if _, bytes := leader.unflushed(); int64(bytes) > int64(leader.options.BacklogMax)*leader.options.EpochBytesMax {
			t.Fatalf("%d epochs take %d bytes", leader.current.Frozen(), bytes)
		}
	}
	leader.letGo(held)
	mustAppend(t, leader, 0, sharedBatch(0, 1, testNow.UnixMilli())) // before their flush
}

// TestADeletionDoesNotInflateThePartitions guards retention by size, which would drop days that fit.
func TestADeletionDoesNotInflateThePartitions(t *testing.T) {
	db, closeDB := (&powerLossRound{t: t}).open(vfs.NewMem())
	defer closeDB()
	const days = 40
	fillTenants(t, db, 1, days, 0)
	mustSeal(t, db)
	d := deletionOf(t, "__name__", ".+")
	d.Tenant = 1
	steadyLabels("1", 1).Range(func(l labels.Label) {
		d.Selectors[0] = append(d.Selectors[0], matcher(t, labels.MatchEqual, l.Name, l.Value))
	})
	if r, err := db.Delete(t.Context(), d); err != nil || r.Partitions != days {
		t.Fatalf("%+v, %v", r, err)
	}
	parts, err := db.Partitions()
	var sum uint64
	for _, p := range parts {
		sum += p.Bytes
	}
	if err != nil || sum == 0 || sum > days*2*tablesBytes {
		t.Errorf("%d small partitions take %d bytes: %v", len(parts), sum, err)
	}
}
