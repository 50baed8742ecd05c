package persist

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

func randomCommand(r *rand.Rand) string {
	forms := []string{
		"SET K V", "APPEND K V", "SETRANGE K 20 V", "INCR K", "DEL K", "EXPIRE K 99999", "PERSIST K", "RENAME K K", "COPY K K REPLACE",
		"HSET K V V", "HSET K MANY", "HDEL K V V", "RPUSH K MANY", "LPUSH K V", "RPOP K 90", "LREM K 0 V", "LINSERT K BEFORE V V",
		"SADD K MANY", "SPOP K 70", "SUNIONSTORE K K K", "ZADD K MANY", "ZINCRBY K 1 V", "ZPOPMIN K 50",
		"XADD K MAXLEN 5 * V V", "XGROUP CREATE K g 0 MKSTREAM", "XREADGROUP GROUP g V STREAMS K >", "PFADD K V",
	}
	words := strings.Fields(strings.Replace(forms[r.IntN(len(forms))], "MANY", strings.Repeat("V V ", 1+r.IntN(150)), 1))
	for i, word := range words {
		switch word {
		case "K":
			words[i] = fmt.Sprint("key", r.IntN(20))
		case "V":
			words[i] = fmt.Sprint(r.IntN(300))
		}
	}
	return strings.Join(words, " ")
}

func TestRestartsKeepEverything(t *testing.T) {
	r, store := rand.New(rand.NewPCG(seeds.Of(t), 0)), memkv.New(memkv.Options{})
	o := Options{Policies: []Policy{{}, {Durability: Always}, {}}, SegmentBytes: 16 << 10, Counters: &Counters{}, largeElements: 8}
	for range seeds.Count(t, "VARVE_RESTARTS", 10, 500) {
		s := openSet(t, store, o)
		for range 300 {
			switch n := r.IntN(3); r.IntN(200) {
			case 0:
				do(t, s, n, "FLUSHDB")
			case 1, 2:
				s.Lock()
				must(t, s.Swap(n, r.IntN(3)))
				s.Unlock()
			case 3:
				do(t, s, Internal, randomCommand(r))
			default:
				do(t, s, n, randomCommand(r))
			}
		}
		before := digests(t, s)
		must(t, s.Close())
		s = openSet(t, store, o)
		if after := digests(t, s); !slices.Equal(before, after) {
			t.Fatalf("digests %x became %x", before, after)
		}
		must(t, s.Close())
	}
	if damaged := o.Counters.DamagedRows.Load(); damaged > 0 || len(unsoundRows(t, store)) > 0 {
		t.Errorf("%d damaged rows were met, unsound are %q", damaged, unsoundRows(t, store))
	}
}

func TestKeysAreServedBeforeTheyAreLoaded(t *testing.T) {
	store := memkv.New(memkv.Options{})
	s := openSet(t, store, Options{})
	for i := range 2000 {
		do(t, s, 0, fmt.Sprintf("SET key%d %d", i, i))
	}
	must(t, s.Close())
	// A slow clock holds the loader back, which reads it for each step.
	var stalled atomic.Bool
	stalled.Store(true)
	s = openSet(t, store, Options{Now: func() time.Time {
		if stalled.Load() {
			time.Sleep(20 * time.Millisecond)
		}
		return time.Now()
	}})
	s.Lock()
	loaded := s.DB(0).Loaded()
	got := []string{execLocked(s, 0, "INCR key7"), execLocked(s, 0, "DEL key8 key9 absent"), execLocked(s, 0, "DBSIZE")}
	if !slices.Equal(got, []string{"8", "2", "1998"}) || s.DB(0).Loaded() != loaded {
		t.Errorf("answers %q; loaded before %v, after %v", got, loaded, s.DB(0).Loaded())
	}
	s.Unlock()
	stalled.Store(false)
	<-s.Loaded()
	want(t, s, 0, "MGET key7 key8 key9 key10", "8 10")
}

func TestDurabilityNoneLeavesTheStoreAlone(t *testing.T) {
	store := memkv.New(memkv.Options{})
	s := openSet(t, store, Options{})
	do(t, s, 0, "SET a stored")
	must(t, s.Close())
	s = openSet(t, store, Options{Policies: []Policy{{Durability: None}, {}}})
	want(t, s, 0, "SET a fleeting NX", "OK")
	s.Lock()
	if s.Swap(0, 1) == nil || s.SetPolicy(0, Policy{}) == nil {
		t.Error("keys without a log became durable ones")
	}
	s.Unlock()
	must(t, s.Close())
	want(t, openSet(t, store, Options{}), 0, "GET a", "stored")
}

func TestHiddenKeysAreNamed(t *testing.T) {
	store := memkv.New(memkv.Options{})
	s := openSet(t, store, Options{})
	for _, n := range []int{0, 1, 9} {
		do(t, s, n, "SET a stored")
	}
	must(t, s.Close())
	var log strings.Builder
	policies := []Policy{{Durability: None}, {}, {Durability: None}}
	must(t, openSet(t, store, Options{Policies: policies, Log: slog.New(slog.NewTextHandler(&log, nil))}).Close())
	if !strings.Contains(log.String(), `databases="[0 9]"`) {
		t.Errorf("the log says %s", &log)
	}
	for _, n := range []int{0, 9} {
		s = openSet(t, store, Options{Policies: policies})
		if found := s.Findings(); len(found) == 0 || !strings.HasPrefix(found[0].Text, fmt.Sprint("Database ", n)) {
			t.Errorf("database %d: %v", n, found)
		}
		must(t, s.Close())
		s = openSet(t, store, Options{})
		do(t, s, n, "FLUSHDB")
		must(t, s.Close())
	}
	s = openSet(t, store, Options{Policies: policies})
	if found := s.Findings(); len(found) > 0 {
		t.Errorf("after FLUSHDB: %v", found)
	}
	must(t, s.Close())
}

func TestExpiryAndTheClock(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		store := memkv.New(memkv.Options{})
		s := openSet(t, store, Options{})
		do(t, s, 0, "SET lock mine PX 500")
		do(t, s, 0, "SET session mine EX 100")
		time.Sleep(10 * time.Second)
		if stats := s.Keyspaces()[0].Stats; stats.Expired != 1 || stats.Keys != 1 {
			t.Errorf("without any command: %+v", stats)
		}
		do(t, s, 0, "SET last write")
		must(t, s.Close())
		// A small step back is waited out, a large one is followed.
		for back, ttl := range map[time.Duration]string{30 * time.Second: "90", time.Hour: "3690"} {
			s = openSet(t, store, Options{Now: func() time.Time { return time.Now().Add(-back) }})
			want(t, s, 0, "EXISTS lock", "0")
			want(t, s, 0, "TTL session", ttl)
			must(t, s.Close())
		}
	})
}

func TestDatabasesShareMemory(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const shared, own = 2 << 20, 1 << 20
		s := openSet(t, memkv.New(memkv.Options{}), Options{MaxMemory: shared + own, Policies: []Policy{{Eviction: "allkeys-lru"}, {}, {MaxMemory: own}}})
		fill := func(n, keys int) (refused int) {
			for i := range keys {
				if do(t, s, n, fmt.Sprintf("SET key%d %04000d", i, i)) != "OK" {
					refused++
				}
				time.Sleep(10 * time.Millisecond)
			}
			return refused
		}
		if cache, queue, bounded := fill(0, 800), fill(1, 150), fill(2, 400); cache > 0 || queue > 0 || bounded < 100 || bounded > 250 {
			t.Errorf("refused writes: cache %d, queue %d, database with its own limit %d", cache, queue, bounded)
		}
		k := s.Keyspaces()
		if used := k[0].Stats.UsedBytes + k[1].Stats.UsedBytes; used > shared || used < shared*9/10 || k[1].Stats.Keys != 150 {
			t.Errorf("two databases use %d of %d bytes; the queue has %d keys", used, shared, k[1].Stats.Keys)
		}
	})
}

// faultyStore asks before each batch.
type faultyStore struct {
	kv.Store
	kv.NoDisk
	full   atomic.Bool
	before func(checkpoint bool) error
}

func (f *faultyStore) Disk() kv.Disk { return f }

func (f *faultyStore) Room() kv.Room {
	if f.full.Load() {
		return kv.Reserved
	}
	return kv.Plenty
}

func (f *faultyStore) SyncLog() error { return f.Apply(&kv.Batch{}, kv.Sync) }

func (f *faultyStore) Apply(b *kv.Batch, d kv.Durability) error {
	if f.full.Load() && len(b.Ops()) > 0 && !b.UsesReserve() {
		return kv.ErrFull
	}
	if err := f.before(len(b.Ops()) > 1); err != nil {
		return err
	}
	return f.Store.Apply(b, d)
}

func writable(s *Set, n int) error {
	s.Lock()
	defer s.Unlock()
	return s.Writable(n)
}

func TestFullDisk(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var stuck atomic.Bool
		store := &faultyStore{Store: memkv.New(memkv.Options{}), before: func(bool) error {
			if stuck.Load() {
				return kv.ErrFull
			}
			return nil
		}}
		s := openSet(t, store, Options{Policies: []Policy{{}, {Durability: None}}})
		do(t, s, 0, "MSET a 1 b 2 c 3")
		store.full.Store(true)
		want(t, s, 0, "DEL a", "1")
		time.Sleep(3 * time.Second)
		if !errors.Is(writable(s, 0), kv.ErrFull) || writable(s, 1) != nil || s.Persistence().LogBytes > 0 {
			t.Fatalf("writable: %v, without a log: %v; %+v", writable(s, 0), writable(s, 1), s.Persistence())
		}
		stuck.Store(true)
		s.Lock()
		execLocked(s, 0, "DEL b")
		if err := s.Wait(s.Unlock()); !errors.Is(err, kv.ErrFull) {
			t.Fatalf("a write that is not in the log: %v", err)
		}
		want(t, s, 0, "GET c", "3")
		stuck.Store(false)
		store.full.Store(false)
		time.Sleep(time.Second)
		must(t, errors.Join(writable(s, 0), s.Err(), s.Close()))
		want(t, openSet(t, store, Options{}), 0, "KEYS *", "c")
	})
}

func TestCommandsGoOnDuringACheckpointUntilTheLogIsTooLong(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		store := &faultyStore{Store: memkv.New(memkv.Options{}), before: func(checkpoint bool) error {
			if checkpoint {
				<-release
			}
			return nil
		}}
		s := openSet(t, store, Options{SegmentBytes: 10_000})
		do(t, s, 0, fmt.Sprintf("SET first %010000d", 0))
		do(t, s, 0, "SET second asks-for-a-checkpoint")
		synctest.Wait()
		if !s.TryLock() {
			close(release)
			t.Fatal("the checkpoint holds the lock")
		}
		s.Unlock()
		var written atomic.Int64
		go func() {
			for i := range 100 {
				do(t, s, 0, fmt.Sprintf("SET key%d %01000d", i, i))
				written.Add(1)
			}
		}()
		synctest.Wait()
		if n := written.Load(); n < 8 || n > 11 {
			t.Errorf("%d kB were written behind the checkpoint; want one segment", n)
		}
		want(t, s, 0, "STRLEN first", "10000")
		close(release)
		await(t, "the writer has finished", func() bool { return written.Load() == 100 })
	})
}

func TestFailingCheckpointsRefuseGrowth(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var mended atomic.Bool
		broken := errors.New("input/output error")
		s := openSet(t, &faultyStore{Store: memkv.New(memkv.Options{}), before: func(checkpoint bool) error {
			if checkpoint && !mended.Load() {
				return broken
			}
			return nil
		}}, Options{SegmentBytes: 1000})
		do(t, s, 0, fmt.Sprintf("SET large %05000d", 0))
		await(t, "growth is refused", func() bool { return errors.Is(writable(s, 0), broken) })
		mended.Store(true)
		await(t, "growth is allowed", func() bool { return writable(s, 0) == nil })
	})
}

func TestReadsWaitOnlyForWhatTheyMayHaveSeen(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := openSet(t, memkv.New(memkv.Options{}), Options{Policies: []Policy{{Durability: Always}, {}}})
		ticket := func(n int, command string) Ticket {
			s.Lock()
			execLocked(s, n, command)
			return s.Unlock()
		}
		write, read, other := ticket(0, "SET a 1"), ticket(0, "GET a"), ticket(1, "GET a")
		do(t, s, 1, "SET b 1")
		if s.Ready(write) || s.Ready(read) || !s.Ready(other) {
			t.Errorf("ready before the sync: write %v, read %v, read of another database %v", s.Ready(write), s.Ready(read), s.Ready(other))
		}
		must(t, s.Wait(write))
		if !s.Ready(read.Join(other)) {
			t.Error("reads wait after the sync")
		}
	})
}

func TestAbandonedEffectsAreNeitherSeenNorStored(t *testing.T) {
	store := memkv.New(memkv.Options{})
	s := openSet(t, store, Options{})
	do(t, s, 0, "SET a whole")
	s.Lock()
	execLocked(s, 0, "SET a half")
	s.Abandon()
	write := s.Unlock()
	s.Lock()
	execLocked(s, 0, "GET a")
	if read := s.Unlock(); s.Wait(write) == nil || s.Wait(read) == nil {
		t.Error("a reply may be sent")
	}
	must(t, s.Close())
	want(t, openSet(t, store, Options{}), 0, "GET a", "whole")
}
