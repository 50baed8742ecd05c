package pebblekv

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/varve-db/varve/kv"
)

// tableWith returns a finished table with so many keys behind a prefix.
func tableWith(t *testing.T, s *Store, prefix string, keys int, value string) []kv.Table {
	t.Helper()
	table, err := s.NewTable()
	for i := 0; i < keys && err == nil; i++ {
		err = table.Set(fmt.Appendf(nil, "%s%05d", prefix, i), []byte(value))
	}
	if err = errors.Join(err, table.Finish()); err != nil {
		t.Fatal(err)
	}
	return []kv.Table{table}
}

func TestReplaceTakesADamagedTableOut(t *testing.T) {
	dir := t.TempDir()
	s, err := Open(dir, Options{Reserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { s.Close() }()
	if err := s.Ingest(t.Context(), tableWith(t, s, "K", 5000, strings.Repeat("old", 10))); err != nil {
		t.Fatal(err)
	}
	files, err := s.TableFiles()
	if err != nil || len(files) != 1 {
		t.Fatal(files, err)
	}
	file, err := os.OpenFile(filepath.Join(dir, files[0].Name), os.O_WRONLY, 0)
	if err == nil {
		_, err = file.WriteAt([]byte("spoilt"), 20)
	}
	if err = errors.Join(err, file.Close(), s.Close()); err != nil {
		t.Fatal(err)
	}
	if s, err = Open(dir, Options{Reserve: -1}); err != nil { // with an empty cache
		t.Fatal(err)
	}
	var met []kv.Flaw
	s.Watch(func(f kv.Flaw) { met = append(met, f) })
	if _, err := s.Get([]byte("K00001")); !errors.Is(err, kv.ErrCorrupt) || len(met) != 1 || string(met[0].Upper) != "K04999\x00" {
		t.Fatalf("%v, told of %+v", err, met)
	}
	if err := s.Replace(t.Context(), []byte("K00001"), []byte("K00002"), nil); !errors.Is(err, kv.ErrCorrupt) {
		t.Errorf("a cut through the damage: %v", err)
	}
	older := s.Snapshot()
	defer older.Close()
	if err := s.Replace(t.Context(), met[0].Lower, met[0].Upper, append(tableWith(t, s, "K", 2, "new"), tableWith(t, s, "N", 1, "beside")...)); err != nil {
		t.Fatal(err)
	}
	newer := s.Snapshot()
	defer newer.Close()
	for key, want := range map[string]string{"K00001": "new", "K04000": "", "N00000": "beside"} {
		if got, err := newer.Get([]byte(key)); string(got) != want || want == "" && !errors.Is(err, kv.ErrNotFound) {
			t.Errorf("%s is %q (%v), want %q", key, got, err, want)
		}
	}
	if rows, err := s.RowsIn(files[0].Name); len(rows) > 0 || err != nil {
		t.Errorf("the damaged file is still read: %v", err)
	}
	_, getErr := older.Get([]byte("K04000"))
	_, scanErr := older.Scan([]byte("J"), []byte("L"))
	_, otherErr := older.Get([]byte("J"))
	if !errors.Is(getErr, kv.ErrReplaced) || !errors.Is(scanErr, kv.ErrReplaced) || !errors.Is(otherErr, kv.ErrNotFound) {
		t.Errorf("an older snapshot answers %v, %v and %v", getErr, scanErr, otherErr)
	}
}

// The engine removes the old rows a moment before it shows the new ones.
func TestNoReadFallsBetweenOldAndNewRows(t *testing.T) {
	s, err := Open(t.TempDir(), Options{Reserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.Ingest(t.Context(), tableWith(t, s, "K", 3, "value")); err != nil {
		t.Fatal(err)
	}
	get := func() error {
		_, err := s.Get([]byte("K00001"))
		return err
	}
	scan := func() error {
		rows, err := s.Scan([]byte("K"), []byte("L"))
		if err != nil {
			return err
		}
		defer rows.Close()
		if !rows.SeekGE([]byte("K")) {
			return errors.Join(kv.ErrNotFound, rows.Err())
		}
		return nil
	}
	ctx, stop := context.WithCancel(t.Context())
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop()
	for name, read := range map[string]func() error{"get": get, "scan": scan} {
		readers.Go(func() {
			for ctx.Err() == nil {
				if err := read(); err != nil {
					t.Errorf("%s: %v", name, err)
					return
				}
				runtime.Gosched()
			}
		})
	}
	for range 60 {
		if err := s.Replace(ctx, []byte("K"), []byte("L"), tableWith(t, s, "K", 3, "value")); err != nil {
			t.Fatal(err)
		}
	}
}
