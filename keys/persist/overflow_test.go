package persist

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/internal/fault"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// dropsEveryKey keeps a key in memory only until it is checkpointed.
var dropsEveryKey = Policy{MaxMemory: 1, Overflow: true}

// doPatiently runs a command on its first argument, after the waits of a door.
func doPatiently(s *Set, command string) (string, error) {
	var delay Delay
	defer delay.Release()
	s.Lock()
	for again := true; again; s.Lock() {
		if !strings.HasPrefix(command, "GET") {
			s.NeedRoom(&delay, 0)
		}
		s.NeedKey(&delay, 0, []byte(strings.Fields(command)[1]))
		if !delay.Pending() {
			break
		}
		s.Unlock()
		again = s.Await(&delay)
	}
	answer := execLocked(s, 0, command)
	return answer, s.Wait(s.Unlock())
}

func statsIn(s *Set, n int) redisdb.Stats {
	s.Lock()
	defer s.Unlock()
	return s.DB(n).Stats()
}

// Each writer has its own keys, five times the memory in all, and knows their versions. Half of
// the rounds end in a power cut. VARVE_POWER_CUTS sets their number.
func TestOverflowKeepsFiveTimesItsMemory(t *testing.T) {
	const limit, writers, keys, valueBytes = 128 << 10, 16, 40, 1100
	r, files := rand.New(rand.NewPCG(seeds.Of(t), 0)), fault.NewCrashableFS()
	o := Options{Policies: []Policy{{Durability: Always, MaxMemory: limit, Overflow: true}}, Counters: &Counters{}}
	var versions [writers][keys]int // 0: absent
	value := func(version int) string { return fmt.Sprintf("%0*d", valueBytes, version)[:valueBytes*min(version, 1)] }
	for round := range seeds.Count(t, "VARVE_POWER_CUTS", 4, 1000) {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			s := openSet(t, openPebble(t, files, "store"), o)
			var running sync.WaitGroup
			var present atomic.Int64
			for w := range writers {
				random := rand.New(rand.NewPCG(r.Uint64(), 0))
				running.Go(func() {
					for _, k := range random.Perm(keys) {
						version, key := &versions[w][k], fmt.Sprint(w, ":", k)
						if got, err := doPatiently(s, "GET "+key); got != value(*version) || err != nil {
							t.Errorf("%s: got %.20q, want version %d: %v", key, strings.TrimLeft(got, "0"), *version, err)
						}
						command, answer := "SET "+key+" "+value(round+1), "OK"
						if *version != 0 && random.IntN(20) == 0 {
							*version, command, answer = 0, "DEL "+key, "1"
						} else {
							*version = round + 1
							present.Add(1)
						}
						if got, err := doPatiently(s, command); got != answer || err != nil || statsIn(s, 0).UsedBytes > limit+limit/4 {
							t.Errorf("%.20s: %q, %v, with %d bytes in memory", command, got, err, statsIn(s, 0).UsedBytes)
						}
					}
				})
			}
			running.Wait()
			want(t, s, 0, "DBSIZE", fmt.Sprint(present.Load()))
			if got := len(strings.Fields(do(t, s, 0, "KEYS *"))); got != int(present.Load()) {
				t.Errorf("KEYS finds %d of %d", got, present.Load())
			}
			if round%2 == 0 {
				files = &fault.CrashableFS{MemFS: files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: r})}
			}
		})
	}
	t.Logf("%d checkpoints, %d waits for room", o.Counters.Checkpoints.Load(), o.Counters.RoomWaits.Load())
}

// slowStore holds up reads of the key "slow", and fails checkpoints on demand.
type slowStore struct {
	kv.Store
	reads   atomic.Int64
	gate    sync.RWMutex
	failing atomic.Bool
}

func (s *slowStore) Get(key []byte) ([]byte, error) {
	if bytes.HasSuffix(key, []byte("slow")) {
		s.reads.Add(1)
		s.gate.RLock()
		defer s.gate.RUnlock()
	}
	return s.Store.Get(key)
}

func (s *slowStore) Scan(lower, upper []byte) (kv.Iterator, error) {
	if s.failing.Load() {
		return nil, errors.New("input/output error")
	}
	return s.Store.Scan(lower, upper)
}

// openOverflowed returns a Set whose keys are on disk only, and stay there until they are named.
func openOverflowed(t *testing.T, store kv.Store, commands ...string) *Set {
	o := Options{Policies: []Policy{dropsEveryKey}}
	s := openSet(t, store, o)
	for _, command := range commands {
		_, err := doPatiently(s, command)
		must(t, err)
	}
	must(t, s.Close())
	o.Policies[0].MaxMemory = 4 << 10
	s = openSet(t, store, o)
	want(t, s, 0, "SET filler "+strings.Repeat("x", 3<<10), "OK")
	return s
}

func TestMissesOfOneKeyShareAReadWithoutTheLock(t *testing.T) {
	store := &slowStore{Store: memkv.New(memkv.Options{})}
	value := strings.Repeat("v", 8<<10)
	s := openOverflowed(t, store, "SET slow "+value)
	await(t, "the key is dropped", func() bool { return statsIn(s, 0).Stored > 0 && statsIn(s, 0).UsedBytes < 8<<10 })
	store.gate.Lock()
	store.reads.Store(0)
	var delays [8]Delay
	var reading sync.WaitGroup
	s.Lock()
	for i := range delays {
		s.NeedKey(&delays[i], 0, []byte("slow"))
		reading.Go(func() { s.Await(&delays[i]) })
	}
	s.Unlock()
	await(t, "the disk is asked", func() bool { return store.reads.Load() > 0 })
	want(t, s, 0, "DBSIZE", "2")
	store.gate.Unlock()
	reading.Wait()
	for i := range delays {
		delays[i].Release()
	}
	if want(t, s, 0, "STRLEN slow", "8192"); store.reads.Load() != 2 {
		t.Errorf("eight misses together and a later one took %d reads", store.reads.Load())
	}
}

func TestDroppedKeysExpire(t *testing.T) {
	var commands []string
	for i := range 600 {
		commands = append(commands, fmt.Sprint("SET ", i, " v EX 3600"))
	}
	store := memkv.New(memkv.Options{})
	o := Options{Policies: []Policy{{}}}
	s := openSet(t, store, o)
	for _, command := range append(commands, "HSET stays f v", "EXPIRE stays 9999", "SET renewed v EX 3600", "PERSIST renewed") {
		do(t, s, 0, command)
	}
	must(t, s.Close())
	o.Policies[0], o.Now = Policy{MaxMemory: 1 << 10, Overflow: true}, func() time.Time { return time.Now().Add(2 * time.Hour) }
	s = openSet(t, store, o)
	await(t, "the keys have expired", func() bool { return do(t, s, 0, "DBSIZE") == "2" })
	if stats := statsIn(s, 0); stats.Expired != 600 || stats.Loads > 300 {
		t.Errorf("%d keys expired, and %d were loaded", stats.Expired, stats.Loads)
	}
}

func TestFailingCheckpointsRefuseWritersInsteadOfHoldingThem(t *testing.T) {
	store := &slowStore{Store: memkv.New(memkv.Options{})}
	s := openOverflowed(t, store, "SET early 1")
	store.failing.Store(true)
	await(t, "data is refused", func() bool {
		_, err := doPatiently(s, "SET large "+strings.Repeat("x", 8<<10))
		must(t, err)
		s.Lock()
		defer s.Unlock()
		return s.Writable(0) != nil
	})
	want(t, s, 0, "STRLEN large", "8192")
	store.failing.Store(false)
	await(t, "there is room", func() bool { return statsIn(s, 0).UsedBytes <= 4<<10 && s.full.Load() == nil })
	want(t, s, 0, "STRLEN large", "8192")
}

func TestSwapTakesDroppedKeysAlong(t *testing.T) {
	store := memkv.New(memkv.Options{})
	o := Options{Policies: []Policy{{MaxMemory: 16 << 10, Overflow: true}, {}}}
	s := openSet(t, store, o)
	for i := range 100 {
		_, err := doPatiently(s, fmt.Sprintf("SET %d %01000d", i, i))
		must(t, err)
	}
	s.Lock()
	must(t, s.Swap(0, 1))
	s.Unlock()
	want(t, s, 1, "STRLEN 0", "1000")
	await(t, "the keys are in memory", func() bool { return statsIn(s, 1).Stored == 0 })
	want(t, s, 0, "SET new 1", "OK")
	must(t, s.Close())
	s = openSet(t, store, o)
	want(t, s, 0, "KEYS *", "new")
	want(t, s, 1, "DBSIZE", "100")
}

// Few of the keys in memory can be dropped, so a sample seldom finds one.
func TestReadsStayNearTheLimitBesideManyChangedKeys(t *testing.T) {
	const limit, large, valueBytes = 1 << 20, 30, 200 << 10
	store, o := memkv.New(memkv.Options{}), Options{Policies: []Policy{{MaxMemory: limit, Overflow: true}}}
	s := openSet(t, store, o)
	for i := range large {
		do(t, s, 0, fmt.Sprint("SET large", i, " ", strings.Repeat("x", valueBytes)))
	}
	must(t, s.Close())
	s = openSet(t, store, o)
	for i := range 2500 {
		do(t, s, 0, fmt.Sprint("SET ", i, " v"))
	}
	for i := range large {
		if got, err := doPatiently(s, fmt.Sprint("GET large", i)); len(got) != valueBytes || err != nil {
			t.Fatalf("%.80q, %v", got, err)
		}
		if used := statsIn(s, 0).UsedBytes; used > 2*limit {
			t.Fatalf("%d reads leave %d bytes in memory", i+1, used)
		}
	}
}

func TestOverflowThatWaitsForLoadingEvictsNothing(t *testing.T) {
	store := memkv.New(memkv.Options{})
	s := openSet(t, store, Options{Named: map[string]Policy{"a": {}}})
	for i := range 3 * loadKeys {
		wantNamed(t, s, "a", fmt.Sprintf("SET %d %0100d", i, i), "OK")
	}
	must(t, s.Close())
	s = openSet(t, store, Options{})
	locked(t, s, func() error {
		err := errors.Join(s.Declare("a", Policy{}), s.Declare("a", Policy{MaxMemory: 1 << 10, Eviction: "allkeys-lfu", Overflow: true}))
		for range 4 {
			s.tendLocked()
		}
		return err
	})
	wantNamed(t, s, "a", "DBSIZE", fmt.Sprint(3*loadKeys))
}

// Keys may be dropped between the check of a policy and its declaration.
func TestDurabilityNoneKeepsDroppedKeys(t *testing.T) {
	s := openSet(t, memkv.New(memkv.Options{}), Options{Named: map[string]Policy{"a": dropsEveryKey}})
	wantNamed(t, s, "a", "SET k v", "OK")
	await(t, "the key is dropped", func() bool {
		s.Lock()
		defer s.Unlock()
		s.wantCheckpoint(s.hold.appended)
		return s.named()[0].db.Stats().Stored == 1
	})
	locked(t, s, func() error { return s.Declare("a", Policy{Durability: None}) })
	wantNamed(t, s, "a", "GET k", "v")
}

func TestSegmentFitsTheMemoryBesideTheKeys(t *testing.T) {
	for other, segment := range map[int64]int64{0: 24 << 20, 576 << 20: 24 << 20, 192 << 20: 8 << 20, 1 << 20: segmentBytesMin} {
		if got := (Options{MaxMemory: 192 << 20, OtherMemory: other}).withDefaults().SegmentBytes; got != segment {
			t.Errorf("beside %d bytes a segment has %d, want %d", other, got, segment)
		}
	}
}
