package pebblekv

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

func TestQuietStoreFreesItsLogs(t *testing.T) {
	for name, family := range map[string]byte{"own": keyspace.WriteAhead, "cluster": keyspace.Replicated} {
		t.Run(name, func(t *testing.T) { testQuietStore(t, string([]byte{family, 0, 1, 'e'})) })
	}
}

func testQuietStore(t *testing.T, log string) {
	files := vfs.NewCrashableMem()
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, files)))
	s.reclaimer.stop()
	var watch quietWatch
	var now time.Time
	roundAfter := func(d time.Duration) bool {
		t.Helper()
		before := watch.atRound
		now = now.Add(d)
		if err := s.freeIfQuiet(t.Context(), &watch, now); err != nil {
			t.Fatal(err)
		}
		return watch.atRound != before
	}
	row := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(row)
	for n := range burstBytesMin >> 20 {
		put(t, s, kv.Sync, fmt.Sprintf("%s%02d", log, n), string(row))
	}
	if got := []bool{roundAfter(quietAfter), roundAfter(quietAfter / 2), roundAfter(quietAfter / 2)}; slices.Index(got, true) != 2 {
		t.Fatalf("rounds after a burst: %v, want only the last", got)
	}
	logs, err := s.logs()
	if err != nil || len(logs) != 1 {
		t.Fatalf("logs: %v, %v", logs, err)
	}
	if info, err := files.Stat(logs[0]); err != nil || info.Size() > smallLogsBytes {
		t.Fatalf("the log is not a new file: %v", err)
	}

	// The epoch is flushed later. Somebody still needs the last row.
	var b kv.Batch
	b.DeleteRange([]byte(log), []byte(log+"31"))
	if err := s.Apply(&b, kv.NoSync); err != nil || !roundAfter(quietAfter) {
		t.Fatalf("no round after the deletion: %v", err)
	}
	if size, err := s.db.EstimateDiskUsage([]byte(log), []byte(log+"99")); err != nil || size > 2<<20 {
		t.Errorf("one row takes %d bytes, %v", size, err)
	}
	for n := range 100 {
		put(t, s, kv.Sync, log+"slow", fmt.Sprint(n))
		if err := s.Apply(&b, kv.NoSync); err != nil || roundAfter(quietAfter) {
			t.Fatalf("a slow sender has caused a round: %v", err)
		}
	}
	crashed := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, files.CrashClone(vfs.CrashCloneCfg{}))))
	wantValue(t, crashed, log+"31", string(row))
	wantValue(t, crashed, log+"slow", "99")
}
