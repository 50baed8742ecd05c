package spans

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/strong"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/persist"
	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/keys/redisdb/reply"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/memkv"
)

func TestOutvotedReplicaRepairsItselfAndKeepsItsRowsForAWeek(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		nodes := start(t)
		odd := nodes[0] // leading gives it no weight
		must(t, odd.put("Ka", "right"))
		settle()
		odd.spoil(t, "Ka", []byte("wrong"))
		r, err := nodes[1].Compare(t.Context())
		if err != nil || len(r.Differences) != 1 || !slices.Equal(r.Differences[0].Outvoted, []string{odd.name}) {
			t.Fatalf("%+v, %v", r, err)
		}
		outvoted, _ := odd.verdicts()
		if got := odd.get("Ka"); len(outvoted) != 1 || !strings.Contains(got, "needs a repair") {
			t.Fatalf("it repairs %v, and reads %s", outvoted, got)
		}
		_, err = odd.Repair(t.Context(), outvoted[0], true)
		must(t, err)
		if got := odd.get("Ka"); got != "right" {
			t.Errorf("after the repair: %s", got)
		}
		equal(t, odd)
		files, err := filepath.Glob(filepath.Join(odd.o.Folder, "*"))
		must(t, err)
		for _, age := range []time.Duration{keptFor - time.Minute, keptFor} {
			later := Keeper{o: Options{Folder: odd.o.Folder, Now: func() time.Time { return time.Now().Add(age) }}}
			later.removeOldFiles()
			if kept, _ := os.ReadFile(files[0]); (string(kept) == `{"key":"S2E=","value":"d3Jvbmc="}`+"\n") != (age < keptFor) {
				t.Errorf("after %s the file has %q", age, kept)
			}
		}
	})
}

func TestWithoutAMajorityNothingChanges(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		nodes := start(t)
		nodes[1].spoil(t, "Va", []byte("one"))
		nodes[2].disk.low.Store(true)
		r, err := nodes[0].Compare(t.Context())
		if err != nil || len(r.Differences) != 1 || len(r.Differences[0].Outvoted) > 0 || r.Absent[nodes[2].name] != "its disk is full" {
			t.Fatalf("%+v, %v", r, err)
		}
		for i, n := range nodes {
			if outvoted, undecided := n.verdicts(); len(outvoted) > 0 || (undecided != "") != (i < 2) {
				t.Errorf("node %d repairs %v, and says %q", i, outvoted, undecided)
			}
		}
		nodes[1].spoil(t, "Va", nil)
		nodes[2].disk.low.Store(false)
		equal(t, nodes[0])
		if _, undecided := nodes[1].verdicts(); undecided != "" {
			t.Errorf("it still says %q", undecided)
		}
	})
}

// A node drops a large value ahead of the log, and has space again when it hashes.
func TestDifferenceThatTheLogEndsIsNone(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		nodes := start(t)
		must(t, nodes[0].put("Bv", "chunk"))
		must(t, nodes[0].put("Klarge", strings.Repeat("x", restBytes))) // hashing takes time
		settle()
		nodes[1].spoil(t, "Bv", nil)
		go func() {
			time.Sleep(restTime / 2)
			var b kv.Batch
			b.Delete([]byte("Bv"))
			if err := nodes[0].store.Apply(&b, kv.Sync); err != nil {
				t.Error(err)
			}
		}()
		equal(t, nodes[0])
	})
}

func TestLeaderComparesByItself(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		nodes := start(t)
		nodes[2].spoil(t, "Ja", []byte("stray"))
		nodes[0].Keeper.mu.Lock()
		nodes[0].digestAt = time.Now().Add(-every)
		nodes[0].Keeper.mu.Unlock()
		time.Sleep(dueLook)
		// The node's own look falls on the same instant, and may ask for the repair again.
		outvoted, _ := nodes[2].verdicts()
		if len(slices.CompactFunc(slices.Clone(outvoted), func(a, b strong.Span) bool { return a.String() == b.String() })) != 1 {
			t.Errorf("outvoted: %v", outvoted)
		}
	})
}

func randomCommand(r *rand.Rand) string {
	key := r.IntN(4)
	var many strings.Builder // enough to give a collection rows of its own
	for i := range 140 {
		fmt.Fprintf(&many, " %d", i)
	}
	commands := []string{
		"SET s%[1]d %[2]d", "SET s%[1]d %[2]d PX 300", "APPEND s%[1]d %[2]d", "SETRANGE s%[1]d %[2]d x",
		"HSET h%[1]d f%[2]d v", "HDEL h%[1]d f%[2]d", "PEXPIRE h%[1]d 9%[2]d", "RENAME h%[1]d h%[2]d",
		"SADD m%[1]d %[2]d" + many.String(), "SPOP m%[1]d 13%[2]d", "SET m%[1]d %[2]d", "DEL m%[1]d s%[2]d",
		"RPUSH l%[1]d %[2]d" + many.String(), "LTRIM l%[1]d 0 %[2]d", "ZADD z%[1]d %[2]d a%[2]d", "XADD x%[1]d MAXLEN 5 * f %[2]d",
	}
	if r.IntN(200) == 0 {
		return "FLUSHDB"
	}
	return fmt.Sprintf(commands[r.IntN(len(commands))], key, r.IntN(10))
}

// load writes to memory keyspaces and to other rows until ctx ends. The leader checkpoints after a
// few writes, the second node by the clock, and the third one never.
func load(ctx context.Context, t *testing.T, nodes []*node, running *sync.WaitGroup) {
	t.Helper()
	term, err := nodes[0].store.BeginTerm(ctx)
	must(t, err)
	named := map[string]persist.Policy{"named": {}}
	set, err := persist.Open(nodes[0].store.Guard().Lease(), persist.Options{Replicas: term, SegmentBytes: 4 << 10, Named: named})
	must(t, err)
	running.Go(func() {
		for r := rand.New(rand.NewPCG(1, 2)); sleep.For(ctx, 5*time.Millisecond); {
			set.Lock()
			call := redisdb.Call{Stamp: set.Stamp(), Reply: &reply.Writer{}, Args: bytes.Fields([]byte(randomCommand(r)))}
			n := r.IntN(3)
			if n == 2 {
				n, _, _ = set.Find("named")
			}
			set.DB(n).Exec(redisdb.Lookup(call.Args[0]), &call)
			if r.IntN(50) == 0 && set.Swap(0, 1) != nil {
				t.Error("no swap")
			}
			if set.Wait(set.Unlock()) != nil || nodes[0].put(fmt.Sprint("K", r.IntN(50)), fmt.Sprint(r.Int())) != nil {
				t.Error("a write failed")
			}
		}
		if err := set.Close(); err != nil {
			t.Error(err)
		}
	})
	running.Go(func() {
		for sleep.For(ctx, 330*time.Millisecond) {
			_ = persist.Checkpoint(ctx, nodes[1].store.Guard().Lease(), persist.Options{}) // a repair ends one
		}
	})
}

// firstRound runs one round of a comparison: a second one would hide a false alarm.
func firstRound(t *testing.T, leader *node) Report {
	t.Helper()
	r, err := leader.round(t.Context(), leader.members(), borders(leader.disk, 256))
	if err != nil || len(r.Nodes) != 3 || len(r.Unread) > 0 {
		t.Fatalf("%+v, %v", r, err)
	}
	return r
}

func TestNoFalseAlarmUnderLoadCheckpointsAndRepairs(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		nodes := start(t)
		ctx, end := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer end()
		load(ctx, t, nodes, &running)
		for i := range 45 {
			time.Sleep(170 * time.Millisecond)
			if r := firstRound(t, nodes[0]); len(r.Differences) > 0 {
				t.Fatalf("round %d: %+v", i, r.Differences)
			}
			if i%7 == 6 {
				_, err := nodes[1+i/7%2].Repair(ctx, family([]byte{keyspace.Structures, keyspace.Generic, keyspace.Catalog}[i/7%3]), false)
				must(t, err)
			}
		}
	})
}

func TestLostRowOfAMemoryKeyspaceIsFoundAndRepaired(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		nodes := start(t)
		ctx, end := context.WithCancel(t.Context())
		var running sync.WaitGroup
		load(ctx, t, nodes, &running)
		time.Sleep(2 * time.Second)
		end()
		running.Wait()
		settle()
		n := nodes[1]
		must(t, persist.Checkpoint(t.Context(), n.disk, persist.Options{}))
		var keys []string
		must(t, kv.Each(n.disk, []byte("S\x00\x00\x00\x01"), []byte("T"), func(key, _ []byte) error {
			keys = append(keys, string(key))
			return nil
		}))
		for i := 0; i < len(keys); i += len(keys)/8 + 1 {
			n.spoil(t, keys[i], nil)
			r, err := n.Compare(t.Context())
			if err != nil || len(r.Differences) != 1 || !slices.Equal(r.Differences[0].Outvoted, []string{n.name}) {
				t.Fatalf("without %q: %+v, %v", keys[i], r, err)
			}
			_, err = n.Repair(t.Context(), r.Differences[0].Span, false)
			must(t, err)
			equal(t, n)
			must(t, persist.Checkpoint(t.Context(), n.disk, persist.Options{}))
		}
	})
}

func TestBordersDivideAllKeysEvenly(t *testing.T) {
	d := &disk{Store: memkv.New(memkv.Options{})}
	var b kv.Batch
	for i := range 1000 {
		b.Set(fmt.Appendf(nil, "K/a/long/common/prefix/%d", i), make([]byte, 100))
	}
	must(t, d.Apply(&b, kv.Sync))
	const size = 10_000
	next := generic.Lower
	all := borders(d, size)
	for _, s := range all {
		if !generic.Covers(s) {
			continue
		}
		if used, _ := d.Usage(s.Lower, s.Upper); used > size || used == 0 || !bytes.Equal(s.Lower, next) {
			t.Errorf("%s has %d bytes, and follows %q", s, used, next)
		}
		next = s.Upper
	}
	if !bytes.Equal(next, generic.Upper) || len(all) > 40 {
		t.Errorf("%d spans end at %q", len(all), next)
	}
}
