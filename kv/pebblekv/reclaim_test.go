package pebblekv

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv"
)

const valueBytes = 32 << 10

// fill writes values of 32 KiB under ascending keys until the disk's reserve is
// reached, or there are enough, and returns how many there are.
func fill(t *testing.T, s *Store, clock *testClock, most int) int {
	t.Helper()
	r := rand.NewChaCha8([32]byte{1})
	value := make([]byte, valueBytes)
	for n := range most {
		if _, err := r.Read(value); err != nil {
			t.Fatal(err)
		}
		var b kv.Batch
		b.Set(fmt.Appendf(nil, "K%04d", n), value)
		clock.advance(time.Second)
		if err := s.Apply(&b, kv.NoSync); errors.Is(err, kv.ErrFull) {
			return n
		} else if err != nil {
			t.Fatal(err)
		}
		// A flush in the background would take or free space after the last value.
		if n%16 == 15 {
			if err := s.db.Flush(); err != nil {
				t.Fatal(err)
			}
		}
	}
	return most
}

// remove deletes the values from first on, and says how much garbage each is.
func remove(t *testing.T, s *Store, first, end, garbage int) {
	t.Helper()
	for n := first; n < end; n++ {
		var b kv.Batch
		key := fmt.Appendf(nil, "K%04d", n)
		b.Delete(key)
		if err := s.Apply(&b, kv.NoSync); err != nil {
			t.Fatalf("delete on a full disk: %v", err)
		}
		s.Garbage(key, garbage)
	}
}

// used waits until the values take at most so many bytes on disk.
func used(t *testing.T, s *Store, atMost uint64) {
	t.Helper()
	var n uint64
	for range 6000 {
		m := s.db.Metrics()
		if n = m.DiskSpaceUsage() - m.WAL.PhysicalSize - m.WAL.ObsoletePhysicalSize; n <= atMost {
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
	t.Errorf("%d bytes are taken two minutes later, want at most %d", n, atMost)
}

// TestFullDiskHeals deletes what has filled a disk: nothing else comes to a full store
// that would have the deletions carried out.
func TestFullDiskHeals(t *testing.T) {
	clock := &testClock{}
	disk := newQuota(24 << 20)
	o := testOptions(t, sharedDisk{quota: disk})
	o.Now, o.Reserve = clock.now, 8<<20
	s := closeAtEnd(t, mustOpen(t, testDir, o))
	n := fill(t, s, clock, 1000)
	if n < 100 || n == 1000 {
		t.Fatalf("%d values were taken", n)
	}
	remove(t, s, 0, n, valueBytes)
	clock.advance(time.Second)
	if s.Room() == kv.Plenty {
		t.Fatal("there is space before any was freed")
	}
	if err := s.reclaim(t.Context()); err != nil {
		t.Fatal(err)
	}
	used(t, s, 1<<20)
	clock.advance(time.Second)
	put(t, s, kv.Sync, "Kagain", "1")
}

// TestOldLogsFreeSpace has the engine keep several logs for later use, which are what a full
// disk lacks.
func TestOldLogsFreeSpace(t *testing.T) {
	clock := &testClock{}
	disk := newQuota(100 << 20)
	o := testOptions(t, sharedDisk{quota: disk})
	o.Now, o.Reserve = clock.now, 8<<20
	s := mustOpen(t, testDir, o)
	var flushed <-chan struct{}
	for n := range 5 { // before the logs of earlier ones can be used again
		put(t, s, kv.Sync, fmt.Sprint("K", n), strings.Repeat("v", 1<<20))
		var err error
		if flushed, err = s.db.AsyncFlush(); err != nil {
			t.Fatal(err)
		}
	}
	<-flushed
	logs := func() int {
		t.Helper()
		names, err := s.logs()
		if err != nil {
			t.Fatal(err)
		}
		return len(names)
	}
	if n := logs(); n < 3 {
		t.Fatalf("there are %d logs", n)
	}
	disk.mu.Lock()
	disk.limit = disk.usedLocked() + 7<<20
	disk.mu.Unlock()
	clock.advance(time.Second)
	if s.Room() == kv.Plenty {
		t.Fatal("the disk is not full")
	}
	for range 2 {
		if err := s.reclaim(t.Context()); err != nil {
			t.Fatal(err)
		}
		clock.advance(time.Second)
		if n := logs(); n != 1 || s.Room() != kv.Plenty {
			t.Errorf("%d logs are left, and the disk is full: %v", n, s.Room() != kv.Plenty)
		}
	}
	for n := range 5 { // in new logs
		put(t, s, kv.Sync, fmt.Sprint("L", n), "v")
		if err := s.db.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	put(t, s, kv.Sync, "last", "v")
	mustClose(t, s)
	s = closeAtEnd(t, mustOpen(t, testDir, o))
	for _, key := range []string{"K0", "K4", "L0", "L4", "last"} {
		if _, err := s.Get([]byte(key)); err != nil {
			t.Errorf("%s: %v", key, err)
		}
	}
}

// TestDeletedValuesFreeSpace deletes many values while there is plenty of space. Those
// that are left are not written anew for it, but for some beside the gap.
//
//test:unraced
func TestDeletedValuesFreeSpace(t *testing.T) {
	clock := &testClock{}
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, vfs.NewMem())))
	fill(t, s, clock, 340)
	if err := s.db.Compact(t.Context(), []byte("K"), []byte("L"), false); err != nil {
		t.Fatal(err)
	}
	compacted := func() (n uint64) {
		for _, level := range s.db.Metrics().Levels {
			n += level.TableBytesCompacted
		}
		return n
	}
	before := compacted()
	remove(t, s, 20, 300, garbageBytesMin/250)
	if err := s.reclaim(t.Context()); err != nil {
		t.Fatal(err)
	}
	used(t, s, 60*valueBytes+(1<<20))
	if n := compacted() - before; n > 10<<20 {
		t.Errorf("%d bytes were written to free 9 MiB", n)
	}
	if v, err := s.Get([]byte("K0300")); err != nil || len(v) != valueBytes {
		t.Errorf("the value behind the gap: %d bytes, %v", len(v), err)
	}
}

// TestGarbageMarksAreBounded expects that the marks stand for all garbage, however much
// there is.
func TestGarbageMarksAreBounded(t *testing.T) {
	var r reclaimer
	const rows, size = 100_000, 300 << 10
	for i := range rows {
		r.mark(fmt.Appendf(nil, "%08d", i*7919%rows), size)
	}
	if len(r.marks) >= garbageMarksMax {
		t.Errorf("there are %d marks", len(r.marks))
	}
	var sum int64
	marks := r.take(garbageBytesMin)
	for _, m := range marks {
		sum += m.bytes
	}
	if rest := rows*size - sum; rest < 0 || rest > rows*size/garbageMarksMax*4 {
		t.Errorf("%d marks stand for %d of %d bytes", len(marks), sum, rows*size)
	}
}
