package redis

import (
	"bytes"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/persist"
	"github.com/varve-db/varve/keys/redisdb/memorytest"
	"github.com/varve-db/varve/keys/resp"
	"github.com/varve-db/varve/keys/resp/resptest"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// gatedStore counts the reads of keys whose names end in "!", and holds them up on demand.
type gatedStore struct {
	kv.Store
	reads atomic.Int64
	gate  sync.RWMutex
}

func (s *gatedStore) Get(key []byte) ([]byte, error) {
	if bytes.HasSuffix(key, []byte("!")) {
		s.reads.Add(1)
		s.gate.RLock()
		defer s.gate.RUnlock()
	}
	return s.Store.Get(key)
}

func startOverflowing(t *testing.T, store kv.Store, limit int64) *fixture {
	policies := make([]persist.Policy, 16)
	for n := range policies {
		policies[n] = persist.Policy{Overflow: true, MaxMemory: limit}
	}
	f := startOn(t, store, Options{})
	f.lock()
	defer f.unlock()
	if err := f.set.SetPolicies(policies); err != nil {
		t.Fatal(err)
	}
	return f
}

func (f *fixture) await(what string, done func() bool) {
	f.t.Helper()
	for until := time.Now().Add(time.Minute); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(until) {
			f.t.Fatalf("waited a minute until %s", what)
		}
	}
}

// crowdOut returns once database 0 has dropped all its keys.
func (f *fixture) crowdOut(c *resptest.Conn) {
	c.Expect("OK", "CONFIG", "SET", "maxmemory", "1")
	f.await("all keys are dropped", func() bool {
		c.Expect(":0", "DEL", "absent") // a write waits for a checkpoint
		f.lock()
		defer f.unlock()
		f.set.DB(0).MakeRoom(f.set.Stamp())
		stats := f.set.DB(0).Stats()
		return stats.Stored == stats.Keys
	})
	c.Expect("OK", "CONFIG", "SET", "maxmemory", "16kb")
}

func TestOthersGoOnWhileARequestReadsTheDisk(t *testing.T) {
	eachCarrier(t, func(t *testing.T, inLoop bool) {
		store := &gatedStore{Store: memkv.New(memkv.Options{})}
		f := startOverflowing(t, store, 16<<10)
		f.inLoop = inLoop
		other := f.dial()
		for _, requests := range [][]string{{"GET a!"}, {"MULTI", "PING", "GET a!", "EXEC"}, {"EVAL return(redis.call('get',KEYS[1])) 1 a!"}} {
			other.Expect("OK", "SET", "a!", "stored")
			f.crowdOut(other)
			store.gate.Lock()
			before, c, replied := store.reads.Load(), f.dial(), make(chan string)
			go func() {
				var last string
				for _, request := range requests {
					last = c.Do(strings.Fields(request)...)
				}
				replied <- last
			}()
			f.await("the disk is asked", func() bool { return store.reads.Load() > before })
			other.Expect(":1", "DBSIZE")
			converse(t, other, "INFO stats -> local_keyspace_exact:0")
			store.gate.Unlock()
			if got := <-replied; !strings.Contains(got, "stored") {
				t.Errorf("%q: %s", requests, got)
			}
		}
	})
}

func TestPipelineReadsEachKeyOnce(t *testing.T) {
	const keys = 500
	store := &gatedStore{Store: memkv.New(memkv.Options{})}
	f := startOverflowing(t, store, 16<<10)
	c, value := f.dial(), strings.Repeat("v", 5000)
	for i := range keys {
		c.Expect("OK", "SET", fmt.Sprint(i, "!"), value)
	}
	f.crowdOut(c)
	f.stop() // no checkpoint follows, which would read keys too
	f = startOverflowing(t, store, 16<<10)
	conn, err := net.Dial("tcp", f.address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	var pipeline []byte
	for i := range keys {
		pipeline = resp.AppendRequest(pipeline, "GET", fmt.Sprint(i, "!"))
	}
	before, replies := store.reads.Load(), resp.NewClient(conn)
	if _, err := conn.Write(pipeline); err != nil {
		t.Fatal(err)
	}
	for range keys {
		if reply, err := replies.Receive(); !bytes.Contains(reply, []byte(value)) {
			t.Fatalf("%.80q, %v", reply, err)
		}
	}
	if reads := store.reads.Load() - before; reads > keys+keys/10 {
		t.Errorf("%d keys took %d reads", keys, reads)
	}
}

func TestWatchSeesChangesAndNoDrops(t *testing.T) {
	f := startOverflowing(t, memkv.New(memkv.Options{}), 16<<10)
	c, other := f.dial(), f.dial()
	for _, step := range []struct{ change, outcome string }{{"PING", ":2"}, {"HSET h g 0", "nil"}, {"FLUSHDB", "nil"}} {
		c.Do("HSET", "h", "f", "1")
		f.crowdOut(other)
		c.Expect("OK", "WATCH", "h")
		f.crowdOut(other)
		other.Do(strings.Fields(step.change)...)
		f.crowdOut(other)
		c.Do("MULTI")
		c.Do("HINCRBY", "h", "f", "1")
		c.Expect(step.outcome, "EXEC")
	}
}

// Scripts name keys that they do not declare, and swap databases. No key stays in memory once it
// is checkpointed.
func TestRandomScriptsOverflow(t *testing.T) {
	const roundScripts, scriptCommands = 50, 20
	commands := seeds.Count(t, "VARVE_COMMANDS", 4000, 100_000)
	store, generator := memkv.New(memkv.Options{}), memorytest.NewGenerator(seeds.Of(t), false)
	for round := range commands / (roundScripts * scriptCommands) {
		f := startOverflowing(t, store, 1)
		c := f.dial()
		generator.Refocus()
		for range roundScripts {
			request := []string{"EVAL", randomScript, "0"}
			for range scriptCommands {
				args := texts(generator.Next())
				request = append(append(request, strconv.Itoa(len(args))), args...)
			}
			if got := c.Do(request...); got != `"done"` && !strings.Contains(got, "on purpose") {
				t.Fatalf("round %d: %s", round, got)
			}
		}
		f.lock()
		drops := f.set.DB(0).Stats().Drops + f.set.DB(1).Stats().Drops
		leader := digestsLocked(t, f.set)
		f.set.Abandon() // no later expiry reaches the log
		f.unlock()
		f.stop()
		c.Close()
		if !slices.Equal(storedDigests(t, store), leader) || drops == 0 {
			t.Fatalf("round %d: the copy differs, after %d drops", round, drops)
		}
	}
}
