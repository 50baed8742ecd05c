package pebblekv

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/copied"
)

func TestCheckpointsAreMarkedAsRestored(t *testing.T) {
	live, copied := filepath.Join(t.TempDir(), "live"), filepath.Join(t.TempDir(), "copied")
	options := Options{Reserve: -1}
	visit := func(dir string, want bool, then func(*Store) error) {
		t.Helper()
		s, err := Open(dir, options)
		if err != nil {
			t.Fatal(err)
		}
		got, err := s.Restored()
		if err := errors.Join(err, then(s), s.Close()); err != nil || got != want {
			t.Fatalf("%s is restored: %t, want %t; %v", dir, got, want, err)
		}
	}
	nothing := func(*Store) error { return nil }
	visit(live, false, func(s *Store) error { return s.Checkpoint(copied) })
	visit(live, false, nothing)

	salvage, err := Examine(t.Context(), copied, options)
	if err != nil {
		t.Fatal(err)
	}
	if err := salvage.Build(t.Context(), nothing); err != nil {
		t.Fatal(err)
	}
	_, err = salvage.Take()
	if err := errors.Join(err, salvage.Close()); err != nil {
		t.Fatal(err)
	}
	visit(copied, true, nothing)
	visit(copied, true, (*Store).ClearRestored)
	visit(copied, false, nothing)
}

func TestRepairKeepsTheSignOfACopy(t *testing.T) {
	live, second := filepath.Join(t.TempDir(), "store"), filepath.Join(t.TempDir(), "store")
	if !copied.Noticed(filepath.Dir(live)) {
		t.Skip("the file system has no times of birth")
	}
	s, err := Open(live, Options{Reserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	_, err = copied.Tag(live)
	time.Sleep(20 * time.Millisecond) // Times of birth are coarse.
	if err := errors.Join(err, s.Close(), os.CopyFS(second, os.DirFS(live))); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]bool{live: false, second: true} {
		salvage, err := Examine(t.Context(), dir, Options{Reserve: -1})
		if err != nil {
			t.Fatal(err)
		}
		built := salvage.Build(t.Context(), func(*Store) error { return nil })
		_, err = salvage.Take()
		if err := errors.Join(built, err, salvage.Close()); err != nil || copied.Fresh(dir) != want {
			t.Errorf("the repaired folder counts as a copy: %t, want %t; %v", copied.Fresh(dir), want, err)
		}
	}
}
