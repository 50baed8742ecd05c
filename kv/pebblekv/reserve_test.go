package pebblekv

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// sharedDisk is a disk of which other files take all but the quota. Without a total, memtables have
// their full size, so that no early compaction moves the free space under a test.
type sharedDisk struct {
	*quota
	total uint64
}

func (d sharedDisk) GetDiskUsage(dir string) (vfs.DiskUsage, error) {
	usage, err := d.quota.GetDiskUsage(dir)
	usage.TotalBytes = d.total
	return usage, err
}

func TestReserveSuitsTheDisk(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct{ total, free, set, reserve, memtableKiB int64 }{
		{total: 6, free: 6, reserve: 4, memtableKiB: 128},
		{total: 20, free: 20, reserve: 10, memtableKiB: 320},
		{total: 100, free: 100, reserve: 16, memtableKiB: 512},
		{total: 500, free: 500, reserve: 62, memtableKiB: 1984},
		{total: 1024, free: 424, reserve: 53, memtableKiB: 1696},
		{total: 2048, free: 448, reserve: 56, memtableKiB: 1792},
		{total: 4096, free: 4096, reserve: 512, memtableKiB: 8192},
		{total: 100 << 10, free: 320, reserve: 40, memtableKiB: 1280},
		{total: 100 << 10, free: 50 << 10, reserve: 5<<10 + 24, memtableKiB: 8192},
		{total: 500, free: 500, set: 400, reserve: 400, memtableKiB: 1984},
	} {
		disk := sharedDisk{newQuota(c.free * mib), uint64(c.total * mib)}
		s := newSpace(testDir, Options{FS: disk, Reserve: c.set * mib}.withDefaults())
		if s.reserve.Load() != c.reserve*mib || s.memtable != c.memtableKiB<<10 || s.room() != kv.Plenty {
			t.Errorf("%+v: reserve %d, memtable %d, room %d", c, s.reserve.Load(), s.memtable, s.room())
		}
	}
}

func TestSpareTellsAFullDiskFromAnUnknownOne(t *testing.T) {
	const reserve = 100 << 20
	for _, c := range []struct {
		free  uint64
		err   error
		spare int64
	}{{free: reserve + 7, spare: 7}, {free: 0, spare: -reserve}, {err: errors.ErrUnsupported}} {
		o := Options{FS: vfs.NewMem(), Reserve: reserve, FreeBytes: func() (uint64, error) { return c.free, c.err }}
		s := Store{space: newSpace(testDir, o.withDefaults())}
		if spare, known := s.Spare(); spare != c.spare || known != (c.err == nil) {
			t.Errorf("%+v: %d bytes are spare, known: %t", c, spare, known)
		}
	}
}

func TestReserveFollowsTheDisk(t *testing.T) {
	clock, disk := &testClock{}, newQuota(160<<20)
	automatic := newSpace(testDir, Options{FS: disk, Now: clock.now}.withDefaults())
	fixed := newSpace(testDir, Options{FS: disk, Now: clock.now, Reserve: 1 << 20}.withDefaults())
	for _, c := range []struct{ size, reserve int64 }{{800 << 20, 100 << 20}, {40 << 20, 20 << 20}} {
		disk.setLimit(c.size)
		clock.advance(reserveEvery)
		automatic.followDisk()
		fixed.followDisk()
		if automatic.reserve.Load() != c.reserve || fixed.reserve.Load() != 1<<20 {
			t.Errorf("%+v: reserves %d and %d", c, automatic.reserve.Load(), fixed.reserve.Load())
		}
	}
}

// TestReserveOutlastsARestart has a store that took most of its disk keep its reserve.
func TestReserveOutlastsARestart(t *testing.T) {
	disk := newQuota(136 << 20)
	if err := disk.MkdirAll(testDir, 0o750); err != nil {
		t.Fatal(err)
	}
	file, err := disk.Create(path.Join(testDir, "000001.sst"), vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.Write(make([]byte, 8<<20)); err != nil {
		t.Fatal(err)
	}
	if got := newSpace(testDir, Options{FS: disk}.withDefaults()).reserve.Load(); got != 17<<20 {
		t.Errorf("the reserve is %d", got)
	}
}

// TestSmallDiskIsFilled writes until the store refuses. The clock stands still, as it nearly does on a fast disk.
func TestSmallDiskIsFilled(t *testing.T) {
	disk := newQuota(20 << 20)
	o := testOptions(t, disk)
	o.Reserve, o.Now = 0, (&testClock{}).now
	s := mustOpen(t, testDir, o)
	var writers sync.WaitGroup
	var written [4]int
	for w := range written {
		writers.Go(func() {
			r, value := rand.NewChaCha8([32]byte{byte(w)}), make([]byte, 16<<10<<(2*w))
			for ; ; written[w]++ {
				_, _ = r.Read(value)
				var b kv.Batch
				b.Set(fmt.Appendf(nil, "k%04d-%d", written[w], w), value)
				if err := s.Apply(&b, kv.Sync); err != nil {
					if !errors.Is(err, kv.ErrFull) || !strings.Contains(err.Error(), "storage.disk-reserve") {
						t.Error(err)
					}
					return
				}
			}
		})
	}
	writers.Wait()
	mustClose(t, s)
	s = closeAtEnd(t, mustOpen(t, testDir, o))
	var deletions kv.Batch
	for w, count := range written {
		for i := range count {
			key := fmt.Appendf(nil, "k%04d-%d", i, w)
			if _, err := s.Get(key); err != nil {
				t.Fatalf("%s: %v", key, err)
			}
			deletions.Delete(key)
		}
	}
	if err := s.Apply(&deletions, kv.Sync); err != nil || len(deletions.Ops()) == 0 {
		t.Errorf("%d deletions: %v", len(deletions.Ops()), err)
	}
}

func TestLargeBatchNeedsRoomForItsTable(t *testing.T) {
	s := newSpace(testDir, Options{FS: newQuota(100 << 20)}.withDefaults())
	var b kv.Batch
	b.Set([]byte("k"), nil)
	if err := s.admit(60<<20, &b); !errors.Is(err, kv.ErrFull) {
		t.Errorf("60 MiB: %v", err)
	}
	if err := s.admit(20<<20, &b); err != nil {
		t.Errorf("20 MiB: %v", err)
	}
	s.flying.Store(40 << 20)
	if err := s.admit(20<<20, &b); !errors.Is(err, kv.ErrFull) {
		t.Errorf("20 MiB beside as much: %v", err)
	}
}

func TestTablesLeaveRoomForTheLog(t *testing.T) {
	o := testOptions(t, newQuota(4<<20))
	o.Reserve = 0
	s := closeAtEnd(t, mustOpen(t, testDir, o))
	file, err := s.files.Create(path.Join(testDir, tableDir, "large.sst"), vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for block := make([]byte, 32<<10); err == nil; {
		_, err = file.Write(block)
	}
	if free, _ := s.space.ask(); !errors.Is(err, kv.ErrFull) || int64(free) < s.space.last() {
		t.Errorf("%d bytes are free: %v", free, err)
	}
}

func TestFlushedLogLeavesASmallDisk(t *testing.T) {
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, newQuota(64<<20))))
	r, value := rand.NewChaCha8([32]byte{}), make([]byte, valueBytes)
	var b kv.Batch
	for n := range byte(64) {
		_, _ = r.Read(value)
		b.Reset()
		b.Set([]byte{keyspace.WriteAhead, n}, value)
		if err := s.Apply(&b, kv.NoSync); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.db.Flush(); err != nil {
		t.Fatal(err)
	}
	b.Reset()
	b.DeleteRange([]byte{keyspace.WriteAhead, 0}, []byte{keyspace.WriteAhead, 63})
	if err := errors.Join(s.Apply(&b, kv.NoSync), s.reclaim(t.Context())); err != nil {
		t.Fatal(err)
	}
	used(t, s, 256<<10)
	wantValue(t, s, string([]byte{keyspace.WriteAhead, 63}), string(value))
}
