package pebblekv

import (
	"errors"
	"path/filepath"
	"testing"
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
