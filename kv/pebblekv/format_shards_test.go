package pebblekv

import (
	"fmt"
	"path"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv"
)

func TestFormatRisesWithTheFirstRowOfShards(t *testing.T) {
	files := vfs.NewMem()
	s := mustOpen(t, testDir, testOptions(t, files))
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	want := func(what, dir string, format int) {
		t.Helper()
		text, err := readSmallFile(files, path.Join(dir, formatFile))
		if check(err); string(text) != fmt.Sprintf("{\"format\":%d,\"engine\":\"pebble\"}\n", format) {
			t.Errorf("%s: FORMAT is %s, want %d", what, text, format)
		}
	}
	for i, keys := range [][]string{{"F", "H"}, {"Gm"}, {"u"}, {"Z"}} {
		for _, key := range keys {
			put(t, s, kv.Sync, key, "1")
		}
		want("the store", testDir, i+1)
		for _, state := range []string{"whole", "damaged"} {
			copied := fmt.Sprint("/", state, i)
			check(s.Checkpoint(copied))
			want("a checkpoint, while FORMAT is "+state, copied, i+1)
			writeFile(t, files, formatFile, []byte("damaged"))
		}
		_, err := s.VerifyFiles(t.Context())
		check(err)
		want("after a scrub", testDir, i+1)
		check(s.db.Flush())
		mustClose(t, s)

		writeFile(t, files, formatFile, []byte("damaged"))
		salvage, err := Examine(t.Context(), testDir, testOptions(t, files))
		check(err)
		_, err = rebuild(t, salvage)
		check(err)
		check(salvage.Close())
		want("after a repair", testDir, i+1)
		s = mustOpen(t, testDir, testOptions(t, files))
	}
	mustClose(t, s)
}
