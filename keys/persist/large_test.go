package persist

import (
	"context"
	"errors"
	"fmt"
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
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/memkv"
)

// numbers returns n words, each with a space before it.
func numbers(n int, word func(i int) int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprint(&b, " ", word(i))
	}
	return b.String()
}

func counting(n int) string { return numbers(n, func(i int) int { return i }) }

// shuffleLocked grows, renames, trims and removes a few keys.
func shuffleLocked(s *Set, r *rand.Rand) {
	key, many := fmt.Sprint("k", r.IntN(6)), numbers(2*r.IntN(300)+2, func(i int) int { return r.IntN(30 + i%2*900) })
	forms := map[string][]string{
		"none":   {"RPUSH K" + many, "ZADD K" + many, "SADD K" + many, "SETRANGE K 5000 x", "SET K v", "XGROUP CREATE K g 0 MKSTREAM"},
		"list":   {"RPUSH K" + many, "LPUSH K" + many, "LTRIM K 30 -40", "LSET K 35 x"},
		"zset":   {"ZADD K" + many, "ZADD K" + many, "ZREMRANGEBYRANK K 20 90", "ZREMRANGEBYSCORE K 20 25", "ZREM K" + many},
		"set":    {"SADD K" + many, "SREM K" + many},
		"string": {"APPEND K y"},
		"stream": {strings.Repeat("XADD K * f v;", 90) + "XLEN K", "XTRIM K MAXLEN 70", "XREADGROUP GROUP g c COUNT 9 STREAMS K >"},
	}[execLocked(s, 0, "TYPE "+key)]
	if r.IntN(3) == 0 {
		rename := fmt.Sprint("RENAME K k", r.IntN(6))
		forms = []string{rename, rename, "RENAME K aside;RENAME k0 K;RENAME aside k0", "DEL K", "EXPIRE K 9999"}
	}
	for command := range strings.SplitSeq(forms[r.IntN(len(forms))], ";") {
		execLocked(s, 0, strings.ReplaceAll(command, " K", " "+key))
	}
}

func TestInterruptedCheckpointsRenameAndTrimOnce(t *testing.T) {
	store, r := memkv.New(memkv.Options{}), rand.New(rand.NewPCG(seeds.Of(t), 0))
	o := Options{Now: frozenClock, largeElements: 2, Counters: &Counters{}, Policies: make([]Policy, 1)}
	digest := func() uint64 {
		sum, err := Digest(t.Context(), store, func(int) error { return nil })
		must(t, err)
		return sum
	}
	s := openSet(t, store, o)
	for round := range seeds.Count(t, "VARVE_INTERRUPTIONS", 40, 500) {
		s.Lock()
		for range 1 + r.IntN(20) {
			shuffleLocked(s, r)
		}
		s.Unlock()
		before := digests(t, s)
		must(t, s.Close())
		stored := digest()
		for range 3 {
			batches := r.IntN(2 << r.IntN(10))
			_ = Checkpoint(t.Context(), choosyStore{store, func(int) bool { batches--; return batches >= 0 }}, Options{SegmentBytes: 1})
		}
		if unsound := unsoundRows(t, store); len(unsound) > 0 || digest() != stored {
			t.Fatalf("round %d: the digest of the store has changed, or rows are unsound: %q", round, unsound)
		}
		o.Policies = []Policy{{Overflow: round%8 > 5}}
		if s = openSet(t, store, o); !slices.Equal(storedDigests(t, s), before) || o.Counters.DamagedRows.Load() > 0 {
			t.Fatalf("round %d: the keys differ", round)
		}
	}
	do(t, s, 0, "DEL k0 k1 k2 k3 k4 k5 aside")
	must(t, errors.Join(s.Close(), Checkpoint(t.Context(), store, o)))
	eachRow(t, store, func(key, _ []byte) {
		if strings.ContainsRune("ketx", rune(key[prefixBytes])) {
			t.Fatalf("the row %q outlives its key", key)
		}
	})
}

func TestLargeKeysCostLittleLog(t *testing.T) {
	list := "RPUSH k" + counting(20_000)
	for _, c := range []struct{ fill, command string }{
		{"HSET k f v", "RENAME k j"},
		{list, "LTRIM k 0 9"},
		{list, "LTRIM k 0 9999"},
		{list, "RENAME k j"},
		{list, "RENAMENX k j"},
		{"SETBIT k 8000000 1", "RENAME k a-longer-name"},
	} {
		store, o := memkv.New(memkv.Options{}), Options{Counters: &Counters{}}
		s := openSet(t, store, o)
		do(t, s, 0, c.fill)
		logged := -o.Counters.LoggedBytes.Load()
		do(t, s, 0, c.command)
		if logged += o.Counters.LoggedBytes.Load(); logged > 500 {
			t.Errorf("%s: %d bytes of log", c.command, logged)
		}
		do(t, s, 0, "APPEND a-longer-name x")
		before := digests(t, s)
		if must(t, s.Close()); !slices.Equal(digests(t, openSet(t, store, o)), before) {
			t.Errorf("%s: the keys differ after a restart", c.command)
		}
	}
}

func TestTheMarkerOfAnEarlierReleaseIsNoDamage(t *testing.T) {
	must(t, CheckRow([]byte(keyspace.ExtendedKey), nil))
}

// heldStore lets checkpoints wait until release is closed.
func heldStore(store kv.Store, release chan struct{}) kv.Store {
	return &faultyStore{Store: store, before: func(checkpoint bool) error {
		if checkpoint {
			<-release
		}
		return nil
	}}
}

func TestAStartServesWhileItFolds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		store, release := memkv.New(memkv.Options{}), make(chan struct{})
		s := openSet(t, store, Options{})
		do(t, s, 0, "MSET kept 1 changed 2 removed 3")
		do(t, s, 2, "SET flushed 1")
		must(t, s.Close())
		s = openSet(t, store, Options{})
		for _, command := range []string{"INCR changed", "DEL removed", "SADD large" + counting(5000)} {
			do(t, s, 0, command)
		}
		do(t, s, 2, "FLUSHDB")
		s.Lock()
		must(t, s.Swap(0, 1))
		s.DB(Internal).SetMeta("name", []byte("value"))
		s.Unlock()
		must(t, s.Close())

		s = openSet(t, heldStore(store, release), Options{SegmentBytes: 1000})
		var delay Delay
		s.Lock()
		s.NeedKey(&delay, 1, []byte("large"))
		if !s.Overflows() || !delay.Pending() || string(s.DB(Internal).Meta()["name"]) != "value" {
			t.Error("the large key needs no wait, or metadata is missing")
		}
		s.Unlock()
		go s.Await(&delay)
		synctest.Wait()
		want(t, s, 1, "MGET kept changed removed", "1 3")
		want(t, s, 1, "INCR changed", "4")
		want(t, s, 1, "DBSIZE", "3")
		want(t, s, 2, "EXISTS flushed", "0")
		close(release)
		synctest.Wait()
		want(t, s, 1, "SCARD large", "5000")
		want(t, s, 1, "GET changed", "4")
	})
}

func TestOnlyLargeRecordsWaitForALongLog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		s := openSet(t, heldStore(memkv.New(memkv.Options{}), release), Options{SegmentBytes: 100_000})
		large := fmt.Sprintf("SET large %0300000d", 0)
		do(t, s, 0, large)
		write := func(command string) Ticket {
			s.Lock()
			execLocked(s, 0, command)
			ticket := s.Unlock()
			must(t, s.Save())
			return ticket
		}
		second, small := write(large), 0
		for small < 5000 && s.Ready(write("SET a b")) {
			small++
		}
		if s.Ready(second) || small < 1000 || small == 5000 {
			t.Errorf("the large record is ready: %v; %d small ones passed, want one segment", s.Ready(second), small)
		}
		close(release)
		must(t, s.Wait(second))
	})
}

func TestAPauseAfterMuchLogFoldsItAndRests(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var rests atomic.Int64
		s := openSet(t, memkv.New(memkv.Options{}), Options{Rest: func(context.Context) { rests.Add(1) }})
		command := "SET k " + strings.Repeat("v", burstBytes/32)
		for round := range int64(2) {
			for range 16 {
				do(t, s, 0, command)
			}
			time.Sleep(5 * checkpointPause)
			if left := s.Persistence().LogBytes; rests.Load() != round || left == 0 != (round == 1) {
				t.Errorf("round %d: %d rests, %d bytes of log", round, rests.Load(), left)
			}
		}
		do(t, s, 0, command)
		time.Sleep((settlePauses + 5) * checkpointPause)
		if left := s.Persistence().LogBytes; left != 0 {
			t.Errorf("the second rest has left %d bytes of log", left)
		}
		time.Sleep(4 * settlePauses * checkpointPause)
		if rests.Load() != 2 {
			t.Errorf("%d rests after a long pause, want 2", rests.Load())
		}
	})
}

func TestRenamedKeysSurviveAPauseOfDurability(t *testing.T) {
	store, o := memkv.New(memkv.Options{}), Options{Named: map[string]Policy{"jobs": {}}}
	s := openSet(t, store, o)
	wantNamed(t, s, "jobs", "RPUSH a"+counting(20_000), "20000")
	restart := func() {
		must(t, errors.Join(s.Close(), Checkpoint(t.Context(), store, o)))
		s = openSet(t, store, o)
	}
	restart()
	wantNamed(t, s, "jobs", "RENAME a b", "OK")
	wantNamed(t, s, "jobs", "RPUSH a"+counting(200), "200")
	restart()
	wantNamed(t, s, "jobs", "LLEN a", "200")
	s.Lock()
	err := errors.Join(s.Declare("jobs", Policy{Durability: None}), s.Declare("jobs", Policy{}))
	s.Unlock()
	must(t, err)
	restart()
	wantNamed(t, s, "jobs", "LLEN a", "200")
	wantNamed(t, s, "jobs", "LLEN b", "20000")
}
