package pebblekv

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv"
)

// rebuild repairs the folder that s has examined.
func rebuild(t *testing.T, s *Salvage) (kept string, err error) {
	if err := s.Build(t.Context(), func(*Store) error { return nil }); err != nil {
		return "", err
	}
	return s.Take()
}

// salvage repairs the folder and returns what was lost, and the name of the old one.
func salvage(t *testing.T, files vfs.FS) (lost []Lost, kept string) {
	t.Helper()
	s, err := Examine(t.Context(), testDir, testOptions(t, files))
	if err != nil {
		t.Fatal(err)
	}
	kept, err = rebuild(t, s)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return s.Lost(), kept
}

// rowsOf returns all rows.
func rowsOf(t *testing.T, s kv.Reader) map[string]string {
	t.Helper()
	it, err := s.Scan(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	rows := map[string]string{}
	for ok := it.SeekGE(nil); ok; ok = it.Next() {
		rows[string(it.Key())] = string(it.Value())
	}
	if err := it.Err(); err != nil {
		t.Fatal(err)
	}
	return rows
}

// variedFolder has rows in tables that were ingested, in others, and in the log; some were
// written anew, and some deleted, alone or with a range.
func variedFolder(t *testing.T) (*vfs.MemFS, map[string]string) {
	t.Helper()
	files := vfs.NewMem()
	s := mustOpen(t, testDir, testOptions(t, files))
	r := rand.New(rand.NewPCG(seeds.Of(t), 9))
	noise := func() string {
		b := make([]byte, 100+r.IntN(3000))
		for i := range b {
			b[i] = byte(r.Uint32())
		}
		return string(b)
	}
	for round := range 6 {
		var pairs []string
		for i := range 60 {
			pairs = append(pairs, fmt.Sprintf("P%d/%03d", round, i), noise())
		}
		ingestOne(t, s, pairs...)
		for range 60 {
			put(t, s, kv.Sync, fmt.Sprintf("K%03d", r.IntN(150)), noise())
			var b kv.Batch
			b.Delete(fmt.Appendf(nil, "K%03d", r.IntN(150)))
			if r.IntN(20) == 0 {
				from := r.IntN(150)
				b.DeleteRange(fmt.Appendf(nil, "K%03d", from), fmt.Appendf(nil, "K%03d", from+10))
			}
			if err := s.Apply(&b, kv.Sync); err != nil {
				t.Fatal(err)
			}
		}
		if round == 2 || round == 4 {
			if err := s.db.Flush(); err != nil {
				t.Fatal(err)
			}
		}
	}
	rows := rowsOf(t, s)
	mustClose(t, s)
	return files, rows
}

// spoil changes a few bytes of a file, more than can be put right.
func spoil(t *testing.T, files *vfs.MemFS, name string, at int) {
	t.Helper()
	for i := range 8 {
		content(t, files, name)[at+i] ^= byte(0x55 + i)
	}
}

// TestSalvageManifest repairs a store that does not know its files.
func TestSalvageManifest(t *testing.T) {
	files, want := variedFolder(t)
	manifests := names(t, files, "MANIFEST-*")
	manifest := manifests[len(manifests)-1]
	spoil(t, files, manifest, len(content(t, files, manifest))/3)
	wantRefused(t, files, kv.ErrCorrupt, manifest, "varve check --repair")
	lost, kept := salvage(t, files)
	if len(lost) == 0 || slices.ContainsFunc(lost, func(l Lost) bool { return l.Acknowledged }) {
		t.Errorf("lost: %+v", lost)
	}
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, files)))
	wantSame(t, rowsOf(t, s), want)
	if _, err := files.Stat(path.Join(kept, manifest)); err != nil {
		t.Errorf("the damaged file is not kept: %v", err)
	}
}

func wantSame(t *testing.T, got, want map[string]string) {
	t.Helper()
	wrong := 0
	for key, value := range want {
		if got[key] != value {
			wrong++
			t.Logf("%q has %d bytes, not %d", key, len(got[key]), len(value))
		}
	}
	for key := range got {
		if _, ok := want[key]; !ok {
			wrong++
			t.Logf("%q is there", key)
		}
	}
	if wrong > 0 {
		t.Errorf("%d of %d rows are wrong", wrong, len(want))
	}
}

// TestSalvageLog repairs a store whose log is damaged in the middle: one record is gone.
func TestSalvageLog(t *testing.T) {
	files := vfs.NewMem()
	s := mustOpen(t, testDir, testOptions(t, files))
	const rows = 300
	for i := range rows {
		put(t, s, kv.Sync, fmt.Sprintf("K%03d", i), strings.Repeat(fmt.Sprint(i%10), 1000))
	}
	want := rowsOf(t, s)
	mustClose(t, s)
	log := newestLog(t, files)
	at := bytes.Index(content(t, files, log), []byte("K280"))
	spoil(t, files, log, at+500)
	wantRefused(t, files, kv.ErrCorrupt, log, "varve check --repair")
	lost, _ := salvage(t, files)
	if len(lost) != 1 || !lost[0].Acknowledged || lost[0].File != log || int(lost[0].Offset) > at {
		t.Errorf("lost: %+v", lost)
	}
	delete(want, "K280")
	wantSame(t, rowsOf(t, closeAtEnd(t, mustOpen(t, testDir, testOptions(t, files)))), want)
}

// TestSalvageFlippedBit changes a bit in each file: nothing is gone.
func TestSalvageFlippedBit(t *testing.T) {
	files, want := variedFolder(t)
	for _, match := range []string{"*.sst", "*.log", "MANIFEST-*"} {
		for _, name := range names(t, files, match) {
			if b := content(t, files, name); len(bytes.TrimRight(b, "\x00")) > 700 {
				b[700] ^= 4
			}
		}
	}
	lost, _ := salvage(t, files)
	if len(lost) < 5 || slices.ContainsFunc(lost, func(l Lost) bool { return l.Acknowledged }) {
		t.Errorf("lost: %+v", lost)
	}
	wantSame(t, rowsOf(t, closeAtEnd(t, mustOpen(t, testDir, testOptions(t, files)))), want)
}

// TestSalvageTables damages a block in each table: only its rows are gone.
func TestSalvageTables(t *testing.T) {
	files, want := variedFolder(t)
	tables := names(t, files, "*.sst")
	for _, name := range tables {
		spoil(t, files, name, 5000)
	}
	lost, _ := salvage(t, files)
	if len(lost) != len(tables) {
		t.Errorf("%d tables are damaged, %d places: %+v", len(tables), len(lost), lost)
	}
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, files)))
	gone := 0
	for key, value := range want {
		got, err := s.Get([]byte(key))
		inLost := slices.ContainsFunc(lost, func(l Lost) bool {
			return key >= string(l.From) && key <= string(l.To)
		})
		if (err != nil || string(got) != value) && !inLost {
			t.Errorf("%q: %d bytes, %v", key, len(got), err)
		}
		if err != nil {
			gone++
		}
	}
	if gone == 0 || gone > len(want)/2 {
		t.Errorf("%d of %d rows are gone", gone, len(want))
	}
}

func TestSalvageNamesTheKeysOfLostDeletions(t *testing.T) {
	files := vfs.NewMem()
	s := mustOpen(t, testDir, testOptions(t, files))
	ingestOne(t, s, "K1", "stays", "K3", "deleted", "K5", "stays")
	var b kv.Batch
	b.DeleteRange([]byte("K2"), []byte("K4"))
	b.Set([]byte("K2"), []byte("new"))
	if err := cmp.Or(s.Apply(&b, kv.Sync), s.db.Flush()); err != nil {
		t.Fatal(err)
	}
	mustClose(t, s)
	whole, err := Examine(t.Context(), testDir, testOptions(t, files))
	if err != nil {
		t.Fatal(err)
	}
	for _, table := range whole.tables {
		if err := whole.openTable(t.Context(), table); err != nil {
			t.Fatal(err)
		}
		layout, err := table.reader.Layout()
		if err = cmp.Or(err, table.close()); err != nil {
			t.Fatal(err)
		}
		if layout.RangeDel.Length > 0 {
			spoil(t, files, table.name, int(layout.RangeDel.Offset))
		}
	}
	if err := whole.Close(); err != nil {
		t.Fatal(err)
	}
	lost, _ := salvage(t, files)
	if len(lost) != 1 || !lost[0].Acknowledged || string(lost[0].From) > "K3" || string(lost[0].To) < "K3" {
		t.Errorf("lost: %+v", lost)
	}
}

// stoppingFS fails all changes from one on, as a process that was killed makes none.
type stoppingFS struct {
	vfs.FS
	left int
}

func (f *stoppingFS) stop() error {
	if f.left--; f.left < 0 {
		return fmt.Errorf("stopped: %w", kv.ErrClosed)
	}
	return nil
}

func (f *stoppingFS) Rename(from, to string) error {
	if err := f.stop(); err != nil {
		return err
	}
	return f.FS.Rename(from, to)
}

func (f *stoppingFS) Remove(name string) error {
	if f.left < 0 {
		return f.stop()
	}
	return f.FS.Remove(name)
}

func (f *stoppingFS) RemoveAll(name string) error {
	if f.left < 0 {
		return f.stop()
	}
	return f.FS.RemoveAll(name)
}

// TestSalvageInterrupted stops a repair before each of its renames, and repeats it.
func TestSalvageInterrupted(t *testing.T) {
	whole, want := variedFolder(t)
	manifests := names(t, whole, "MANIFEST-*")
	for left := 0; ; left++ {
		files := copyOf(t, whole)
		spoil(t, files, manifests[len(manifests)-1], 100)
		stopping := &stoppingFS{files, left}
		s, err := Examine(t.Context(), testDir, testOptions(t, stopping))
		if err != nil {
			t.Fatal(err)
		}
		_, failed := rebuild(t, s)
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		if failed != nil {
			if _, err := Open(testDir, testOptions(t, files)); err == nil {
				t.Fatalf("stopped after %d renames: opened", left)
			}
			again, err := Examine(t.Context(), testDir, testOptions(t, files))
			if err != nil {
				t.Fatalf("stopped after %d renames: %v", left, err)
			}
			if len(again.Lost()) > 0 { // else only renames were left
				if _, err := rebuild(t, again); err != nil {
					t.Fatal(err)
				}
			}
			if err := again.Close(); err != nil {
				t.Fatal(err)
			}
		}
		opened := mustOpen(t, testDir, testOptions(t, files))
		wantSame(t, rowsOf(t, opened), want)
		mustClose(t, opened)
		if failed == nil {
			if left < 3 {
				t.Errorf("only %d renames", left)
			}
			return
		}
	}
}
