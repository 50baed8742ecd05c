package pebblekv

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv"
)

// countedTables counts the reads of each place of a table.
type countedTables struct {
	vfs.FS
	mu    sync.Mutex
	reads map[blockPlace]int
}

func (f *countedTables) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, options...)
	if err == nil && strings.HasSuffix(name, ".sst") {
		file = &countedTable{file, f, name}
	}
	return file, err
}

type countedTable struct {
	vfs.File
	files *countedTables
	name  string
}

func (f *countedTable) ReadAt(p []byte, offset int64) (int, error) {
	f.files.mu.Lock()
	f.files.reads[blockPlace{f.name, offset}]++
	f.files.mu.Unlock()
	return f.File.ReadAt(p, offset)
}

// TestDamagedBlockIsReadOnce reads all rows of a table with a damaged block, one by one and
// by an iterator: the block is read once, and all rows of the others are found.
func TestDamagedBlockIsReadOnce(t *testing.T) {
	for _, damaged := range []int{0, 199, 399} {
		files, pairs := damagedAt(t, damaged, 1000)
		counted := &countedTables{FS: files, reads: map[blockPlace]int{}}
		s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, counted)))
		lost := map[string]bool{}
		for i := 0; i < len(pairs); i += 2 {
			got, err := s.Get([]byte(pairs[i]))
			if errors.Is(err, kv.ErrCorrupt) {
				lost[pairs[i]] = true
			} else if err != nil || string(got) != pairs[i+1] {
				t.Fatalf("row %s: %d bytes, %v", pairs[i], len(got), err)
			}
		}
		if n := len(lost); n == 0 || n > 2*blockBytes/1000 || !lost[pairs[2*damaged]] {
			t.Fatalf("%d rows are lost for row %d", n, damaged)
		}
		found := 0
		it, err := s.Scan([]byte("a"), []byte("b"))
		if err != nil {
			t.Fatal(err)
		}
		defer it.Close()
		for ok := it.SeekGE([]byte("a")); ; ok = it.Next() {
			if !ok {
				next := kv.BehindDamage(it.Err())
				if next == nil || !it.SeekGE(next) {
					break
				}
			}
			if lost[string(it.Key())] {
				t.Errorf("row %s is read by the iterator alone", it.Key())
			}
			found++
		}
		if err := it.Err(); err != nil {
			t.Errorf("iterate: %v", err)
		}
		if found+len(lost) != len(pairs)/2 {
			t.Errorf("row %d is damaged: an iterator finds %d rows, %d are lost, of %d", damaged, found, len(lost), len(pairs)/2)
		}
		blocks := s.DamagedBlocks()
		if len(blocks) != 1 {
			t.Fatalf("damaged blocks: %+v", blocks)
		}
		if n := counted.reads[blockPlace{blocks[0].File, blocks[0].Offset}]; n != 1 {
			t.Errorf("the damaged block was read %d times", n)
		}
	}
}

// readBack reads the rows behind damage from the end on, and then, forwards, those that
// the engine did not come to. It returns the lowest key.
func readBack(t *testing.T, s kv.Store, lower string) (rows int, lowest string) {
	t.Helper()
	it, err := s.Scan([]byte(lower), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	for ok := it.SeekLT(nil); ok; ok = it.Prev() {
		rows, lowest = rows+1, string(it.Key())
	}
	if it.Key() != nil || it.Next() || it.Prev() {
		t.Errorf("at the end it stands on %q", it.Key())
	}
	next := kv.BehindDamage(it.Err())
	if next == nil {
		return rows, lowest
	}
	seen := lowest
	for ok := it.SeekGE(next); ok && string(it.Key()) < seen; ok = it.Next() {
		rows, lowest = rows+1, min(lowest, string(it.Key()))
	}
	if err := it.Err(); err != nil {
		t.Errorf("behind the damage: %v", err)
	}
	return rows, lowest
}

// TestDamagedBlockBackwards comes to a damaged block from behind, and reads the rows on
// either side of it.
func TestDamagedBlockBackwards(t *testing.T) {
	files, pairs := damagedAt(t, 199, 1000)
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, files)))
	behind, first := readBack(t, s, "a")
	if n, lowest := readBack(t, s, first); n != behind || lowest != first {
		t.Errorf("with a bound behind the block: %d rows from %s, want %d from %s", n, lowest, behind, first)
	}
	it, err := s.Scan(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	before, last := 0, ""
	for ok := it.SeekGE(nil); ok; ok = it.Next() {
		before, last = before+1, string(it.Key())
	}
	if !errors.Is(it.Err(), kv.ErrCorrupt) {
		t.Fatalf("the block was read: %v", it.Err())
	}
	n := 0
	for ok := it.SeekGE([]byte(last)); ok; ok = it.Prev() {
		n++
	}
	if n != before || it.Err() != nil {
		t.Errorf("before the block: %d rows, want %d, %v", n, before, it.Err())
	}
	if lost := len(pairs)/2 - before - behind; lost < 1 || lost > 2*blockBytes/1000 {
		t.Errorf("%d rows before the block, %d behind it, %d lost", before, behind, lost)
	}
}

func TestCancelledCompactionIsNoFailure(t *testing.T) {
	var text lockedText
	o := testOptions(t, vfs.NewMem())
	o.Logger = slog.New(slog.NewTextHandler(&text, nil))
	s := mustOpen(t, testDir, o)
	defer mustClose(t, s)
	s.events.backgroundError(pebble.ErrCancelledCompaction)
	if n := s.events.backgroundErrors.Load(); n > 0 || strings.Contains(text.String(), "ERROR") {
		t.Errorf("%d errors are counted, and the log has:\n%s", n, text.String())
	}
}

// TestUnreadableTableCostsNoWork damages what the engine needs to open a table, and expects
// it neither to try without a pause nor to say so each time.
func TestUnreadableTableCostsNoWork(t *testing.T) { bubble.Test(t, unreadableTableCostsNoWork) }

func unreadableTableCostsNoWork(t *testing.T) {
	files := vfs.NewMem()
	s := mustOpen(t, testDir, testOptions(t, files))
	ingestOne(t, s, "a", "1")
	ingestOne(t, s, "b", "whole")
	mustClose(t, s)
	table := content(t, files, names(t, files, "*.sst")[0])
	at := bytes.Index(table, []byte("pebble.")) // properties
	for i := range 4 {
		table[at+i] ^= 0x55
	}
	var text lockedText
	o := testOptions(t, files)
	o.Logger = slog.New(slog.NewTextHandler(&text, nil))
	s = mustOpen(t, testDir, o)
	for s.events.backgroundErrors.Load() == 0 {
		time.Sleep(time.Millisecond)
	}
	time.Sleep(100 * time.Millisecond)
	if n := s.events.backgroundErrors.Load(); n > 2 {
		t.Errorf("the engine has tried %d times", n)
	}
	if n := strings.Count(text.String(), "background work failed"); n != 1 {
		t.Errorf("logged %d times:\n%s", n, text.String())
	}
	wantValue(t, s, "b", "whole")
	it, err := s.Scan(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if ok := it.SeekGE(nil); ok || !it.SeekGE(kv.BehindDamage(it.Err())) || string(it.Key()) != "b" {
		t.Errorf("behind the table: %q, %v", it.Key(), it.Err())
	}
	if err := it.Close(); err != nil {
		t.Error(err)
	}
	began := time.Now()
	mustClose(t, s)
	if took := time.Since(began); took > statisticsPause/2 {
		t.Errorf("to close took %s", took)
	}
}

// lockedText takes a log from several goroutines.
type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}
