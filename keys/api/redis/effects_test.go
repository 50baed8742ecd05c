package redis

import (
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/persist"
	"github.com/varve-db/varve/keys/redisdb/memorytest"
	"github.com/varve-db/varve/keys/resp/resptest"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// randomScript runs the commands in ARGV, each behind its length, among writes that depend on
// chance and the clock. It may fail after them.
const randomScript = `
local at = 1
while at <= #ARGV do
	local n, chance = tonumber(ARGV[at]), math.random(100)
	redis.pcall(unpack(ARGV, at + 1, at + n))
	at = at + n + 1
	if chance <= 3 then
		redis.call('select', chance % 2)
	elseif chance == 4 then
		redis.call('swapdb', 0, 1)
	elseif chance <= 10 then
		redis.pcall('xadd', 'seen', 'maxlen', 9, '*', redis.call('time')[2], cjson.encode(redis.pcall('spop', 'set0')))
	end
end
assert(math.random(4) > 1, 'on purpose')
return 'done'`

// Another Set, with its own clock, seeds and limit, gets nothing but the log of the scripts.
func TestEffectsOfScriptsReproduceTheKeyspace(t *testing.T) {
	const roundScripts, scriptCommands = 50, 20
	commands := seeds.Count(t, "VARVE_COMMANDS", 8000, 100_000)
	store, generator := memkv.New(memkv.Options{}), memorytest.NewGenerator(seeds.Of(t), false)
	var expired, evicted int64
	for round := range commands / (roundScripts * scriptCommands) {
		f := startOn(t, store, Options{})
		c := f.dial()
		c.Expect("OK", "CONFIG", "SET", "maxmemory", []string{"2kb", "1mb", "100kb"}[round%3], "maxmemory-policy", "allkeys-lru")
		c.Expect("$nil", "EVAL", "redis.call('set', 'brief', 1, 'pxat', 1) return redis.call('get', 'brief')", "0")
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
		leader, totals := digestsLocked(t, f.set), f.totals()
		f.set.Abandon() // no later expiry reaches the log
		f.unlock()
		f.stop()
		c.Close()
		if !slices.Equal(storedDigests(t, store), leader) {
			t.Fatalf("round %d: the copy differs", round)
		}
		expired, evicted = expired+totals.Expired, evicted+totals.Evicted
	}
	if t.Logf("%d keys expired, %d were evicted", expired, evicted); expired == 0 || evicted == 0 {
		t.Error("the run must expire and evict")
	}
}

func storedDigests(t *testing.T, store kv.Store) []uint64 {
	set, err := persist.Open(store, persist.Options{Now: func() time.Time { return time.UnixMilli(1) }})
	if err != nil {
		t.Fatal(err)
	}
	defer set.Close()
	set.Lock()
	defer set.Unlock()
	return digestsLocked(t, set)
}

func digestsLocked(t *testing.T, set *persist.Set) (digests []uint64) {
	for n := range set.Databases() {
		digest, err := set.DB(n).Digest()
		if err != nil {
			t.Error(err)
		}
		digests = append(digests, digest)
	}
	return digests
}

// fullStore has no room even for the log while full is set.
type fullStore struct {
	kv.Store
	full atomic.Bool
}

func (s *fullStore) Apply(b *kv.Batch, d kv.Durability) error {
	if s.full.Load() {
		return kv.ErrFull
	}
	return s.Store.Apply(b, d)
}

func TestRetriedWriteWaitsForItsFirstAttempt(t *testing.T) {
	store := &fullStore{Store: memkv.New(memkv.Options{})}
	f := startOn(t, store, Options{})
	f.dial().Expect("OK", "MSET", "session", "1", "other", "2")
	store.full.Store(true)
	f.dial().Expect(resptest.Closed, "DEL", "session")
	f.dial().Expect(resptest.Closed, "DEL", "session")
	f.dial().Expect(`"2"`, "GET", "other")
	store.full.Store(false)
	f.dial().Expect(":0", "DEL", "session")
}

func TestCommandDescribesABoundedNumberOfNames(t *testing.T) {
	c := start(t, Options{}).dial()
	for _, subcommand := range []string{"INFO", "DOCS"} {
		c.Expect("the limit is 1000 names", append([]string{"COMMAND", subcommand}, slices.Repeat([]string{"client"}, 1001)...)...)
	}
}
