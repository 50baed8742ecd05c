package persist

import (
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/keys/redisdb/reply"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openSet(t testing.TB, store kv.Store, o Options) *Set {
	t.Helper()
	s, err := Open(store, o)
	must(t, err)
	t.Cleanup(func() { must(t, s.Close()) })
	return s
}

func openPebble(t testing.TB, files vfs.FS, folder string) *pebblekv.Store {
	t.Helper()
	store, err := pebblekv.Open(folder, pebblekv.Options{FS: files, Reserve: -1})
	must(t, err)
	t.Cleanup(func() { must(t, store.Close()) })
	return store
}

// execLocked runs a command, and returns the values of its reply with spaces between them.
func execLocked(s *Set, n int, command string) string {
	call := redisdb.Call{Stamp: s.Stamp(), Reply: &reply.Writer{}}
	for word := range strings.SplitSeq(command, " ") {
		call.Args = append(call.Args, []byte(word))
	}
	s.DB(n).Exec(redisdb.Lookup(call.Args[0]), &call)
	var values []string
	for line := range strings.SplitSeq(string(call.Reply.Buf), "\r\n") {
		if line != "" && line[0] != '$' && line[0] != '*' {
			values = append(values, strings.TrimLeft(line, ":+"))
		}
	}
	return strings.Join(values, " ")
}

func do(t testing.TB, s *Set, n int, command string) string {
	t.Helper()
	s.Lock()
	answer := execLocked(s, n, command)
	must(t, s.Wait(s.Unlock()))
	return answer
}

func want(t testing.TB, s *Set, n int, command, answer string) {
	t.Helper()
	if got := do(t, s, n, command); got != answer {
		t.Fatalf("database %d: %.80s: got %.80q, want %.80q", n, command, got, answer)
	}
}

func digests(t testing.TB, s *Set) (all []uint64) {
	t.Helper()
	s.Lock()
	defer s.Unlock()
	for n := Internal; n < s.Databases(); n++ {
		digest, err := s.DB(n).Digest()
		must(t, err)
		all = append(all, digest)
	}
	return all
}

func await(t testing.TB, what string, done func() bool) {
	t.Helper()
	for until := time.Now().Add(time.Minute); !done(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(until) {
			t.Fatalf("waited a minute until %s", what)
		}
	}
}
