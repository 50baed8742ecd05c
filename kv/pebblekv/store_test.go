package pebblekv

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/kvtest"
)

const testDir = "data"

// testOptions never end the process.
func testOptions(t testing.TB, files vfs.FS) Options {
	return Options{FS: files, Fatal: func(err error) { t.Errorf("store failed: %v", err) }}
}

func mustOpen(t testing.TB, dir string, o Options) *Store {
	t.Helper()
	s, err := Open(dir, o)
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	return s
}

func closeAtEnd(t testing.TB, s *Store) *Store {
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return s
}

func mustClose(t testing.TB, s *Store) {
	t.Helper()
	if err := s.Close(); err != nil {
		t.Fatalf("close: %v", err)
	}
}

func put(t testing.TB, s kv.Store, durability kv.Durability, key, value string) {
	t.Helper()
	var b kv.Batch
	b.Set([]byte(key), []byte(value))
	if err := s.Apply(&b, durability); err != nil {
		t.Fatalf("apply: %v", err)
	}
}

func wantValue(t testing.TB, s kv.Reader, key, want string) {
	t.Helper()
	got, err := s.Get([]byte(key))
	if err != nil || string(got) != want {
		t.Fatalf("get %q: got %d bytes, %v; want %d bytes", key, len(got), err, len(want))
	}
}

//test:unraced
func TestConformanceInMemory(t *testing.T) {
	kvtest.Run(t, func(t *testing.T) kv.Store {
		return closeAtEnd(t, mustOpen(t, testDir, testOptions(t, vfs.NewMem())))
	})
}

//test:unraced
func TestConformanceOnDisk(t *testing.T) {
	kvtest.Run(t, func(t *testing.T) kv.Store {
		return closeAtEnd(t, mustOpen(t, t.TempDir(), testOptions(t, nil)))
	})
}

func TestConformanceWithSyncInterval(t *testing.T) {
	kvtest.Run(t, func(t *testing.T) kv.Store {
		o := testOptions(t, vfs.NewMem())
		o.SyncInterval = time.Millisecond
		return closeAtEnd(t, mustOpen(t, testDir, o))
	})
}

func TestReopenKeepsEverything(t *testing.T) {
	dir := t.TempDir() + "/a/b"
	for round := range 4 {
		s := mustOpen(t, dir, testOptions(t, nil))
		for i := range round {
			wantValue(t, s, fmt.Sprintf("log%d", i), "1")
			wantValue(t, s, fmt.Sprintf("table%d", i), "2")
		}
		put(t, s, kv.NoSync, fmt.Sprintf("log%d", round), "1")
		ingestOne(t, s, fmt.Sprintf("table%d", round), "2")
		mustClose(t, s)
	}
	s := closeAtEnd(t, mustOpen(t, dir, Options{ReadOnly: true}))
	wantValue(t, s, "log3", "1")
	var b kv.Batch
	b.Set([]byte("a"), nil)
	if err := s.Apply(&b, kv.Sync); err == nil {
		t.Error("a read-only store took a batch")
	}
	if _, err := s.NewTable(); err == nil {
		t.Error("a read-only store began a table")
	}
}

func TestReadOnlyNeedsAStore(t *testing.T) {
	if _, err := Open(t.TempDir(), Options{ReadOnly: true}); err == nil {
		t.Fatal("an empty folder was opened for reading only")
	}
	if _, err := Open(t.TempDir()+"/missing", Options{ReadOnly: true}); err == nil {
		t.Fatal("a missing folder was opened for reading only")
	}
}

func ingestOne(t testing.TB, s *Store, pairs ...string) {
	t.Helper()
	tbl, err := s.NewTable()
	if err != nil {
		t.Fatalf("new table: %v", err)
	}
	for i := 0; i < len(pairs); i += 2 {
		if err := tbl.Set([]byte(pairs[i]), []byte(pairs[i+1])); err != nil {
			t.Fatalf("set in table: %v", err)
		}
	}
	if err := tbl.Finish(); err != nil {
		t.Fatalf("finish table: %v", err)
	}
	if err := s.Ingest(t.Context(), []kv.Table{tbl}); err != nil {
		t.Fatalf("ingest: %v", err)
	}
}

func TestTableFilesAreRemoved(t *testing.T) {
	files := vfs.NewMem()
	s := mustOpen(t, testDir, testOptions(t, files))
	ingestOne(t, s, "a", "1")
	ingestOne(t, s)
	abandoned, err := s.NewTable()
	if err != nil {
		t.Fatalf("new table: %v", err)
	}
	abandoned.Abandon()
	wantTables := func(want int) {
		t.Helper()
		names, err := files.List(testDir + "/" + tableDir)
		if err != nil || len(names) != want {
			t.Fatalf("table files: got %q, %v; want %d", names, err, want)
		}
	}
	wantTables(0)
	left, err := s.NewTable()
	if err == nil {
		err = left.Set([]byte("b"), nil)
	}
	if err == nil {
		err = left.Finish()
	}
	if err != nil {
		t.Fatalf("build table: %v", err)
	}
	wantTables(1)
	mustClose(t, s)
	closeAtEnd(t, mustOpen(t, testDir, testOptions(t, files)))
	wantTables(0)
}

func TestSecondOpenIsRefused(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir, testOptions(t, nil))
	put(t, s, kv.Sync, "a", "1")
	check := func(err error) {
		t.Helper()
		if !errors.Is(err, kv.ErrInUse) || !strings.Contains(err.Error(), dir) || !strings.Contains(err.Error(), adviceInUse) {
			t.Errorf("second open: got %v, want ErrInUse with folder and advice", err)
		}
	}
	_, err := Open(dir, testOptions(t, nil))
	check(err)
	out, err := openInOtherProcess(t, dir)
	if err == nil || !strings.Contains(out, kv.ErrInUse.Error()) {
		t.Errorf("open in another process: got %v and %q, want ErrInUse", err, out)
	}
	mustClose(t, s)
	if out, err := openInOtherProcess(t, dir); err != nil {
		t.Errorf("open in another process after Close: %v: %s", err, out)
	}
}

const childDirVariable = "PEBBLEKV_TEST_OPEN"

// openInOtherProcess runs TestOpenAsChild on dir.
func openInOtherProcess(t *testing.T, dir string) (string, error) {
	cmd := exec.Command(os.Args[0], "-test.run=^TestOpenAsChild$", "-test.v")
	cmd.Env = append(os.Environ(), childDirVariable+"="+dir)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestOpenAsChild(t *testing.T) {
	dir := os.Getenv(childDirVariable)
	if dir == "" {
		t.Skip("only runs as a child of another test")
	}
	s := closeAtEnd(t, mustOpen(t, dir, testOptions(t, nil)))
	wantValue(t, s, "a", "1")
}

func TestCheckpoint(t *testing.T) {
	dir, backup := t.TempDir(), t.TempDir()+"/backup"
	s := closeAtEnd(t, mustOpen(t, dir, testOptions(t, nil)))
	put(t, s, kv.NoSync, "log", "1")
	ingestOne(t, s, "table", "2")
	if err := s.Checkpoint(backup); err != nil {
		t.Fatalf("checkpoint: %v", err)
	}
	put(t, s, kv.Sync, "log", "later")
	copied := closeAtEnd(t, mustOpen(t, backup, testOptions(t, nil)))
	wantValue(t, copied, "log", "1")
	wantValue(t, copied, "table", "2")
	put(t, copied, kv.Sync, "own", "3")
	wantValue(t, s, "log", "later")
	if _, err := s.Get([]byte("own")); !errors.Is(err, kv.ErrNotFound) {
		t.Errorf("a write to the checkpoint reached the store: %v", err)
	}
	if err := s.Checkpoint(backup); err == nil {
		t.Error("a checkpoint went into a folder that exists")
	}
}

// TestCheckpointWhileRowsMove moves a row from the log into a table, as flushes do, while
// a checkpoint has begun: the copy must have it in one of them.
func TestCheckpointWhileRowsMove(t *testing.T) {
	files := &folderHook{FS: vfs.NewMem()}
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, files)))
	put(t, s, kv.Sync, "log", "1")
	moved := make(chan struct{})
	files.made = func(dir string) {
		if dir != "backup" {
			return
		}
		go func() {
			defer close(moved)
			ingestOne(t, s, "table", "1")
			var b kv.Batch
			b.Delete([]byte("log"))
			if err := s.Apply(&b, kv.Sync); err != nil {
				t.Errorf("apply: %v", err)
			}
		}()
		select {
		case <-moved:
		case <-time.After(100 * time.Millisecond): // it waits for the checkpoint
		}
	}
	if err := s.Checkpoint("backup"); err != nil {
		t.Fatalf("checkpoint: %v", err)
	}
	<-moved
	copied := closeAtEnd(t, mustOpen(t, "backup", testOptions(t, files.FS)))
	_, inLog := copied.Get([]byte("log"))
	_, inTable := copied.Get([]byte("table"))
	if inLog != nil && inTable != nil {
		t.Errorf("the copy has the row neither in the log (%v) nor in a table (%v)", inLog, inTable)
	}
}

// folderHook tells of folders that are made.
type folderHook struct {
	vfs.FS
	made func(dir string)
}

func (h *folderHook) MkdirAll(dir string, mode os.FileMode) error {
	err := h.FS.MkdirAll(dir, mode)
	if h.made != nil {
		h.made(dir)
	}
	return err
}

func TestFiltersServeGets(t *testing.T) {
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, vfs.NewMem())))
	put(t, s, kv.Sync, "ka", "1")
	put(t, s, kv.Sync, "kz", "1")
	if err := s.db.Flush(); err != nil {
		t.Fatalf("flush: %v", err)
	}
	before := s.db.Metrics()
	if before.Levels[0].TablesCount != 1 {
		t.Fatalf("the first level has %d tables, want 1", before.Levels[0].TablesCount)
	}
	const absent = 1000
	for i := range absent {
		if _, err := s.Get(fmt.Appendf(nil, "km%d", i)); !errors.Is(err, kv.ErrNotFound) {
			t.Fatalf("get: %v", err)
		}
	}
	wantValue(t, s, "ka", "1")
	after := s.db.Metrics()
	hits, misses := after.Filter.Hits-before.Filter.Hits, after.Filter.Misses-before.Filter.Misses
	if hits < absent*97/100 || hits+misses != absent+1 {
		t.Errorf("filters saved %d and did not save %d of %d reads of absent keys", hits, misses, absent)
	}
}

// TestExcisesNeedOneFlush excises rows that are all in the same memtable.
func TestExcisesNeedOneFlush(t *testing.T) {
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, vfs.NewMem())))
	put(t, s, kv.Sync, "ka", "1")
	put(t, s, kv.Sync, "kb", "1")
	put(t, s, kv.Sync, "kc", "1")
	before := s.db.Metrics().Flush.Count
	for _, key := range []string{"ka", "kb", "kc"} {
		if err := s.Excise(context.Background(), []byte(key), []byte(key+"z")); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Get([]byte(key)); !errors.Is(err, kv.ErrNotFound) {
			t.Errorf("get %s: %v", key, err)
		}
	}
	if flushes := s.db.Metrics().Flush.Count - before; flushes != 1 {
		t.Errorf("%d flushes, want 1", flushes)
	}
}

// TestLimitCache reads more than the cache takes while it is limited, then once more.
func TestLimitCache(t *testing.T) {
	s := closeAtEnd(t, mustOpen(t, t.TempDir(), testOptions(t, vfs.Default)))
	const rows = (2*cacheBytesLimited + 2*memtableBytes) / blockBytes
	value := make([]byte, blockBytes)
	for i := range rows {
		put(t, s, kv.NoSync, fmt.Sprintf("k%04d", i), string(value))
	}
	if err := s.db.Flush(); err != nil {
		t.Fatalf("flush: %v", err)
	}
	read := func() (cached int64) {
		it, err := s.Scan([]byte("k"), []byte("l"))
		if err != nil {
			t.Fatalf("scan: %v", err)
		}
		n := 0
		for ok := it.SeekGE([]byte("k")); ok; ok = it.Next() {
			n += len(it.Value())
		}
		if err := it.Close(); err != nil || n != rows*blockBytes {
			t.Fatalf("read %d bytes: %v", n, err)
		}
		return s.db.Metrics().BlockCache.Size
	}
	release := s.LimitCache()
	if cached := read(); cached > cacheBytesLimited+2*memtableBytes {
		t.Errorf("limited, the cache has %d bytes", cached)
	}
	release()
	if cached := read(); cached < rows*blockBytes {
		t.Errorf("not limited, the cache has %d of %d bytes", cached, rows*blockBytes)
	}
	s.ResizeCache(cacheBytesLimited)
	s.LimitCache()() // Its end leaves the size as it is.
	if cached := read(); cached > cacheBytesLimited+2*memtableBytes {
		t.Errorf("resized, the cache has %d bytes", cached)
	}
}

// TestMemtablesLeaveOtherFamiliesAlone flushes rows on both sides of a table that was
// ingested: nothing may lie over it, or the next compaction would write it again.
func TestMemtablesLeaveOtherFamiliesAlone(t *testing.T) {
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, vfs.NewMem())))
	ingestOne(t, s, "m", "1")
	var batch kv.Batch
	batch.Set([]byte("a"), []byte("2"))
	batch.DeleteRange([]byte("x1"), []byte("x5"))
	batch.Set([]byte("\xff"), []byte("3"))
	if err := s.Apply(&batch, kv.Sync); err != nil {
		t.Fatal(err)
	}
	if err := s.db.Flush(); err != nil {
		t.Fatal(err)
	}
	tables, err := s.db.SSTables()
	if err != nil {
		t.Fatal(err)
	}
	over := 0
	for _, level := range tables {
		for _, table := range level {
			if string(table.Smallest.UserKey) <= "m" && string(table.Largest.UserKey) >= "m" {
				over++
			}
		}
	}
	if over != 1 {
		t.Errorf("%d tables lie where one was ingested", over)
	}
	for key, value := range map[string]string{"a": "2", "m": "1", "\xff": "3"} {
		wantValue(t, s, key, value)
	}
}

// syncCounter counts the fsyncs of log files.
type syncCounter struct {
	vfs.FS
	syncs atomic.Int64
}

type countedFile struct {
	vfs.File
	syncs *atomic.Int64
}

func (c *syncCounter) wrap(name string, f vfs.File, err error) (vfs.File, error) {
	if err != nil || !strings.HasSuffix(name, ".log") {
		return f, err
	}
	return countedFile{f, &c.syncs}, nil
}

func (c *syncCounter) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := c.FS.Create(name, category)
	return c.wrap(name, f, err)
}

func (c *syncCounter) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := c.FS.ReuseForWrite(old, name, category)
	return c.wrap(name, f, err)
}

// pause is a slow disk's fsync: writers come together while it lasts.
const pause = 500 * time.Microsecond

func (f countedFile) Sync() error {
	f.syncs.Add(1)
	time.Sleep(pause)
	return f.File.Sync()
}

func (f countedFile) SyncData() error {
	f.syncs.Add(1)
	time.Sleep(pause)
	return f.File.SyncData()
}

func applyFrom(t *testing.T, s *Store, writers, rounds int) {
	t.Helper()
	var all sync.WaitGroup
	for w := range writers {
		all.Go(func() {
			for i := range rounds {
				var b kv.Batch
				b.Set(fmt.Appendf(nil, "%d/%d", w, i), []byte("v"))
				if err := s.Apply(&b, kv.Sync); err != nil {
					t.Errorf("apply: %v", err)
				}
			}
		})
	}
	all.Wait()
}

// On virtual time an fsync lasts until all writers wait, however slow the machine is.
func TestCommitsShareFsyncs(t *testing.T) { bubble.Test(t, testCommitsShareFsyncs) }

func testCommitsShareFsyncs(t *testing.T) {
	counter := &syncCounter{FS: vfs.NewMem()}
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, counter)))
	before := counter.syncs.Load()
	applyFrom(t, s, 1, 20)
	if alone := counter.syncs.Load() - before; alone != 20 {
		t.Fatalf("20 commits of one writer took %d fsyncs", alone)
	}
	before = counter.syncs.Load()
	const writers, rounds = 64, 20
	applyFrom(t, s, writers, rounds)
	if syncs := counter.syncs.Load() - before; syncs > writers*rounds/8 {
		t.Errorf("%d commits of %d writers took %d fsyncs", writers*rounds, writers, syncs)
	}
}

func TestSyncInterval(t *testing.T) {
	syncsAfter := func(interval time.Duration) (syncs func() int64, s *Store) {
		counter := &syncCounter{FS: vfs.NewMem()}
		o := testOptions(t, counter)
		o.SyncInterval = interval
		s = closeAtEnd(t, mustOpen(t, testDir, o))
		before := counter.syncs.Load()
		applyFrom(t, s, 1, 500)
		return func() int64 { return counter.syncs.Load() - before }, s
	}
	if syncs, _ := syncsAfter(time.Hour); syncs() > 0 {
		t.Errorf("500 commits within the interval took %d fsyncs", syncs())
	}
	syncs, s := syncsAfter(20 * time.Millisecond)
	for deadline := time.Now().Add(time.Minute); s.syncLoop.dirty.Load() || syncs() == 0; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the log was not fsynced after the interval")
		}
	}
}

func TestMetrics(t *testing.T) {
	registry := prometheus.NewRegistry()
	o := testOptions(t, vfs.NewMem())
	o.Registerer = registry
	for range 2 { // Close unregisters
		s := mustOpen(t, testDir, o)
		applyFrom(t, s, 1, 3)
		families, err := registry.Gather()
		if err != nil {
			t.Fatalf("gather: %v", err)
		}
		got := map[string]float64{}
		for _, f := range families {
			m := f.GetMetric()[0]
			got[f.GetName()] = m.GetCounter().GetValue() + m.GetGauge().GetValue() + float64(m.GetHistogram().GetSampleCount())
		}
		// The time of an fsync is noted after those who waited for it go on.
		if got["varve_kv_commits_total"] != 3 || got["varve_kv_fsync_seconds"] < 2 || got["varve_kv_written_bytes_total"] == 0 {
			t.Errorf("metrics: got %v", got)
		}
		for _, name := range []string{"cache_hits_total", "memtable_bytes", "compaction_debt_bytes", "l0_files", "disk_bytes", "free_bytes", "corrupt_tables_total"} {
			if _, ok := got["varve_kv_"+name]; !ok {
				t.Errorf("metric varve_kv_%s is missing", name)
			}
		}
		mustClose(t, s)
	}
}
