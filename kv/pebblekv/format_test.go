package pebblekv

import (
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv"
)

// earlierStore returns the files of a store that a release up to 0.9.0 has left with a format.
func earlierStore(t *testing.T, format int) *vfs.MemFS {
	t.Helper()
	files := vfs.NewMem()
	s := mustOpen(t, testDir, testOptions(t, files))
	put(t, s, kv.Sync, "a", "1")
	mustClose(t, s)
	writeFile(t, files, formatFile, fmt.Appendf(nil, `{"format":%d,"engine":"pebble"}`, format))
	return files
}

func TestTheFirstOpeningForWritingRaisesTheFormat(t *testing.T) {
	files := earlierStore(t, 1)
	for i, step := range []struct {
		readOnly     bool
		failure      error
		called, want int
	}{
		{readOnly: true, want: 1},
		{failure: errors.New("the disk is full"), called: 1, want: 1},
		{called: 1, want: Format},
		{want: Format},
	} {
		o, called := testOptions(t, files), 0
		o.ReadOnly = step.readOnly
		o.BeforeRaise = func(*Store) error {
			called = readFormat(files, testDir).Format
			return step.failure
		}
		s := mustOpen(t, testDir, o)
		wantValue(t, s, "a", "1")
		mustClose(t, s)
		if got := readFormat(files, testDir).Format; got != step.want || called != step.called {
			t.Errorf("opening %d: format %d, and BeforeRaise saw %d; want %+v", i, got, called, step)
		}
	}
}

func TestCheckpointsScrubsAndRepairsKeepWhatFormatSays(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, earlier := range []int{9, 10} {
		files := earlierStore(t, earlier)
		want := func(what, dir string, noArchive bool) {
			t.Helper()
			if got := readFormat(files, dir); got.Format != Format || got.NoArchive != noArchive {
				t.Errorf("from format %d, %s: %+v", earlier, what, got)
			}
		}
		repair := func() {
			salvage, err := Examine(t.Context(), testDir, testOptions(t, files))
			check(err)
			_, err = rebuild(t, salvage)
			check(errors.Join(err, salvage.Close()))
		}
		s := mustOpen(t, testDir, testOptions(t, files))
		writeFile(t, files, formatFile, []byte("damaged"))
		check(s.Checkpoint("/copy"))
		want("a checkpoint", "/copy", earlier == 9)
		_, err := s.VerifyFiles(t.Context())
		check(err)
		want("after a scrub", testDir, earlier == 9)
		mustClose(t, s)
		if earlier == 10 {
			writeFile(t, files, formatFile, []byte("damaged"))
		}
		repair()
		want("after a repair", testDir, earlier == 9)
	}
}
