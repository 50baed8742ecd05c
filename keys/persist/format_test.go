package persist

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/keys/redisdb/memorytest"
	"github.com/varve-db/varve/keys/redisdb/reply"
)

func formatIn(t *testing.T, files vfs.FS) (format int) {
	t.Helper()
	file, err := files.Open("store/FORMAT")
	must(t, err)
	defer file.Close()
	text, err := io.ReadAll(file)
	must(t, err)
	_, err = fmt.Sscanf(string(text), `{"format":%d`, &format)
	must(t, err)
	return format
}

// TestCommandsOfAReleaseKeepItsFormat guards the way back. It runs the whole grammar, with keys that
// all count as large. A command that needs a later format is new: add it to the lacks of each release.
// Never raise the format of a row, and never add a command that the release has served.
func TestCommandsOfAReleaseKeepItsFormat(t *testing.T) {
	for _, release := range []struct {
		name, lacks string
		format      int
	}{
		{"0.2.0", "hexpire hpexpire hexpireat hpexpireat hgetex hsetex", 1},
		{"0.3.0", "", 6},
	} {
		files := vfs.NewMem()
		store, o := openPebble(t, files, "store"), Options{Now: frozenClock, Policies: make([]Policy, 2), largeElements: 1}
		s, commands := openSet(t, store, o), memorytest.NewGenerator(seeds.Of(t), false)
		for i := range seeds.Count(t, "VARVE_FORMAT_COMMANDS", 10_000, 100_000) {
			if i%50 == 0 {
				commands.Refocus()
			}
			args := commands.Next()
			command := redisdb.Lookup(args[0])
			if command == nil || slices.Contains(strings.Fields(release.lacks), strings.ToLower(string(args[0]))) {
				continue
			}
			s.Lock()
			s.DB(0).Exec(command, &redisdb.Call{Args: args, Stamp: s.Stamp(), Reply: &reply.Writer{}})
			must(t, s.Wait(s.Unlock()))
			if release.format < 6 && s.extension.wanted.Load() {
				t.Fatalf("%q, a command of %s, raises the format", args, release.name)
			}
		}
		must(t, s.Close())
		must(t, Checkpoint(t.Context(), store, o))
		if got := formatIn(t, files); got != release.format {
			t.Errorf("the commands of %s leave format %d, want %d", release.name, got, release.format)
		}
	}
}

func TestLargeKeysGetFastWithTheFormat(t *testing.T) {
	for name, extend := range map[string]func(*Set){
		"a new store":            func(s *Set) { must(t, Extend(s.store)) },
		"the documented command": func(s *Set) { want(t, s, 0, "HSETEX varve:format EX 1 FIELDS 1 format 6", "1") },
	} {
		files, o := vfs.NewMem(), Options{Counters: &Counters{}, largeElements: 8}
		store := openPebble(t, files, "store")
		s := openSet(t, store, o)
		do(t, s, 0, "RPUSH k"+counting(1000))
		extend(s)
		must(t, s.Close())
		s = openSet(t, store, o)
		logged := -o.Counters.LoggedBytes.Load()
		want(t, s, 0, "LTRIM k 0 499", "OK")
		if logged += o.Counters.LoggedBytes.Load(); logged > 500 || formatIn(t, files) != 6 {
			t.Errorf("%s: %d bytes of log in format %d", name, logged, formatIn(t, files))
		}
	}
}
