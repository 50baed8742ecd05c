package redis

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/hot"
	"github.com/varve-db/varve/keys/persist"
	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/keys/redisdb/memorytest"
	"github.com/varve-db/varve/keys/resp"
	"github.com/varve-db/varve/keys/resp/resptest"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/kv/txn"
)

const notAvailable = "is not available in a replicated database: "

// replicatedFixture has rows for the databases 0 and 2, and replicates 0.
type replicatedFixture struct {
	*fixture
	requests atomic.Int64
	failure  atomic.Pointer[error] // of each request that writes
}

func startReplicated(t *testing.T, options Options) *replicatedFixture {
	rows := txn.New(memkv.New(memkv.Options{}), nil, txn.Options{})
	t.Cleanup(rows.Close)
	store := crdt.New(rows, crdt.Options{Family: keyspace.Regional, Now: time.Now})
	for _, n := range []int{0, 2} {
		err := store.Update(t.Context(), persist.Name(n), func(tx *crdt.Tx) error {
			tx.Create("", crdt.State{Life: 1, Site: "eu"})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	f := &replicatedFixture{}
	options.Replicated = func(r *crdt.Request) ([][]byte, error) {
		f.requests.Add(1)
		if failure := f.failure.Load(); failure != nil && r.Writes() {
			return nil, *failure
		}
		r.Policy.Regions = []string{"eu", "us"}
		a, err := store.Run(t.Context(), r)
		if err != nil {
			return nil, err
		}
		return a.Replies, nil
	}
	f.fixture = start(t, options)
	if err := f.replicate(0); err != nil {
		t.Fatal(err)
	}
	return f
}

func (f *replicatedFixture) replicate(n int) (failure error) {
	if _, err := f.Do(func() { failure = f.Replicate(n, true) }); err != nil {
		f.t.Fatal(err)
	}
	return failure
}

// converse sends the requests in one write. Each line is a request, an arrow, and a part of its reply.
func converse(t *testing.T, c *resptest.Conn, script string) {
	t.Helper()
	var requests []byte
	lines := strings.Split(strings.TrimSpace(script), "\n")
	for _, line := range lines {
		request, _, _ := strings.Cut(line, " -> ")
		requests = resp.AppendRequest(requests, strings.Fields(request)...)
	}
	c.SendRaw(requests)
	for _, line := range lines {
		_, want, _ := strings.Cut(line, " -> ")
		if got := c.Receive(); !strings.Contains(got, strings.ReplaceAll(want, "N/A", notAvailable)) {
			t.Errorf("%.200s: got %s", strings.TrimSpace(line), got)
		}
	}
}

func TestAPipelineSharesARequestAndAFailingCommandCostsOnlyItself(t *testing.T) {
	eachCarrier(t, func(t *testing.T, inLoop bool) {
		f := startReplicated(t, Options{})
		f.inLoop = inLoop
		c := f.dial()
		converse(t, c, strings.Repeat("INCR n -> :\nHGET n f -> WRONGTYPE\n", 8))
		if n := f.requests.Load(); n != 1 {
			t.Errorf("16 commands took %d requests", n)
		}
		converse(t, c, `
			INCR n -> :9
			SET lock 1 NX -> -ERR SET NX is no lock here, as each region could grant it: declare a home, or conditions=local
			INCR n -> :10
			SET big `+strings.Repeat("v", crdt.KeyBytesMax+1)+` -> -ERR the key is too large
			INCR n -> :11
			DBSIZE -> :1
			LPUSH l 1 -> -ERR LPUSH N/A
			GET -> wrong number
			HSET h f 1 -> :1
			SELECT 1 -> +OK
			EXISTS n h -> :0
			HELLO 3 -> proto
			SELECT 0 -> +OK
			HGETALL h -> %
			INFO keyspace -> db0:keys=2,`)
	})
}

func TestTransactionsOnAReplicatedDatabase(t *testing.T) {
	eachCarrier(t, func(t *testing.T, inLoop bool) {
		f := startReplicated(t, Options{})
		f.inLoop = inLoop
		c := f.dial()
		converse(t, c, `
			MULTI -> +OK
			INCR n -> +QUEUED
			PUBLISH c m -> +QUEUED
			SADD n a -> +QUEUED
			GET n -> +QUEUED
			EXEC -> *[:1 :0 -WRONGTYPE Operation against a key holding the wrong kind of value "1"]`)
		if n := f.requests.Load(); n != 1 {
			t.Errorf("a transaction took %d requests", n)
		}
		_ = f.replicate(2)
		for _, middle := range []string{
			"LPUSH l 1 -> N/A\nEXEC -> -EXECABORT",
			"SETNX lock 1 -> +QUEUED\nEXEC -> -EXECABORT Transaction discarded because of: SETNX is no lock here",
			"FLUSHALL -> +QUEUED\nEXEC -> FLUSHALL in a transaction N/A",
			"SELECT 1 -> +QUEUED\nINCR n -> +QUEUED\nEXEC -> another database N/A",
			"SELECT 2 -> +QUEUED\nINCR n -> +QUEUED\nEXEC -> another database N/A",
		} {
			converse(t, c, "MULTI -> +OK\nINCR n -> +QUEUED\n"+middle+"\nGET n -> \"1\"")
		}
		converse(t, c, `
			SELECT 1 -> +OK
			WATCH n -> +OK
			MULTI -> +OK
			SELECT 0 -> +QUEUED
			INCR n -> +QUEUED
			EXEC -> WATCH N/A
			MULTI -> +OK
			SELECT 0 -> +QUEUED
			INCR n -> +QUEUED
			EXEC -> *[+OK :2]`)
	})
}

func TestFailuresOfReplicatedWrites(t *testing.T) {
	f := startReplicated(t, Options{})
	c := f.dial()
	c.Expect("+OK", "SET", "k", "v")
	f.failure.Store(new(crdt.Refuse(crdt.ErrUnavailable, "the home is out of reach")))
	converse(t, c, `
		GET k -> "v"
		SET k w -> -TRYAGAIN the home is out of reach
		STRLEN k -> :1
		MULTI -> +OK
		DEL k -> +QUEUED
		EXEC -> -TRYAGAIN the home`)
	f.failure.Store(&kv.ErrFull)
	c.Expect("-MISCONF", "SET", "k", "w")
	for _, failure := range []error{crdt.ErrUnconfirmed, fmt.Errorf("%w: %w", kv.ErrUnconfirmed, kv.ErrNotLeader), kv.ErrClosed} {
		f.failure.Store(&failure)
		converse(t, f.dial(), "PING -> +PONG\nSET k w -> "+resptest.Closed)
		converse(t, f.dial(), "MULTI -> +OK\nDEL k -> +QUEUED\nEXEC -> "+resptest.Closed)
	}
}

// Each data command either runs on the rows or is refused with a reason. Each other command is
// listed here as harmless, or has a guard.
func TestNoCommandReachesTheSetInSilence(t *testing.T) {
	f := startReplicated(t, Options{})
	c := f.dial()
	harmless := strings.Fields(`acl asking auth bgrewriteaof bgsave client cluster command config discard echo exec function hello
		hotkeys info lastsave memory|help memory|stats monitor multi ping publish pubsub punsubscribe quit readonly readwrite reset role
		save script slowlog spublish ssubscribe sunsubscribe time unsubscribe unwatch wait waitaof latency module replconf sync`)
	for _, cmd := range f.commands.sorted {
		args := strings.Split(cmd.Name, "|")
		if cmd.children != nil {
			continue
		} else if cmd.data == nil {
			if cmd.guard == nil && !slices.Contains(harmless, args[0]) && !slices.Contains(harmless, cmd.Name) {
				t.Errorf("%s has no guard for replicated databases", cmd.Name)
			}
			continue
		}
		for len(args) < max(cmd.Arity, -cmd.Arity) {
			args = append(args, "1")
		}
		before := f.requests.Load()
		if got := c.Do(args...); strings.Contains(got, spelled(cmd.Name)+" "+notAvailable) == (f.requests.Load() > before) {
			t.Errorf("%s: %s", args, got)
		}
		if words := memorytest.Args(args...); crdt.CommandRefusal(cmd.data, words) == "" {
			if crdt.CommandWrites(words) != (cmd.Flags&redisdb.Write != 0) || crdt.CommandReveals(words) != cmd.has(needsRead) {
				t.Errorf("%s needs other rights over HTTP", cmd.Name)
			}
		}
	}
	converse(t, c, `
		SET k v -> +OK
		EVAL return(1) 0 -> EVAL N/A
		FCALL f 0 -> FCALL N/A
		WATCH k -> WATCH N/A
		FLUSHDB -> FLUSHDB N/A
		FLUSHALL -> FLUSHALL N/A
		MEMORY USAGE k -> MEMORY USAGE N/A
		CLIENT TRACKING on -> CLIENT TRACKING N/A
		SELECT 1 -> +OK
		SET k plain -> +OK
		SWAPDB 1 0 -> SWAPDB N/A
		MOVE k 0 -> MOVE N/A
		COPY k j DB 0 -> COPY N/A
		EVAL redis.call('select',0) 0 -> SELECT in a script N/A
		SUBSCRIBE a __keyevent@0__:expired -> __keyevent@0__:expired N/A
		PSUBSCRIBE __keyspace@0__:* -> N/A
		FLUSHALL -> +OK
		EXISTS k -> :0
		CLIENT TRACKING on -> +OK
		SELECT 0 -> +OK
		GET k -> GET with CLIENT TRACKING N/A
		CLIENT TRACKING off -> +OK
		GET k -> "v"`)
	_, _ = f.Do(func() {
		if stats := f.set.DB(0).Stats(); stats.Keys+stats.Hits+stats.Misses > 0 {
			t.Errorf("the Set's database was used: %+v", stats)
		}
	})
}

func TestInfoCountsAReplicatedDatabase(t *testing.T) {
	eachCarrier(t, func(t *testing.T, inLoop bool) {
		f := startReplicated(t, Options{})
		f.inLoop = inLoop
		converse(t, f.dial(), `
			SELECT 1 -> +OK
			FLUSHALL -> +OK
			SELECT 0 -> +OK
			SET a 1 -> +OK
			SET b 1 EX 1000 -> +OK
			SET c 1 EX 1000 -> +OK
			SELECT 1 -> +OK
			FLUSHALL -> +OK
			INFO stats -> local_keyspace_exact:1
			INFO keyspace -> db0:keys=3,expires=2,avg_ttl=0\r
			EVAL return(redis.call('info','keyspace')) 0 -> avg_ttl=0,exact=0`)
	})
}

func TestNoSubscriberWaitsForTheEventsOfAReplicatedDatabase(t *testing.T) {
	f := startReplicated(t, Options{})
	local, later := f.dial(), f.dial()
	for _, pattern := range []string{"__key*", "__key*__:*", "__keyevent@*__:expired", "__key*@0__:*", "__keyspace@[01]__:k", "*__keyevent@0*"} {
		converse(t, local, "PSUBSCRIBE "+pattern+" -> database 0 sends no notifications")
	}
	for _, pattern := range []string{"*", "__keys:*", "__key*@1__:*", "__keyevent@[13]__:*", "__keyspace@10__:*"} {
		converse(t, local, "PSUBSCRIBE "+pattern+" -> psubscribe")
	}
	wide := f.dial()
	converse(t, wide, `
		SELECT 1 -> +OK
		PSUBSCRIBE __key*@0__:* -> database 0 sends no notifications
		PSUBSCRIBE __keyevent@*__:expired -> psubscribe`)
	converse(t, later, "SUBSCRIBE __keyevent@2__:expired -> subscribe")
	if err := f.replicate(2); err != nil {
		t.Fatal(err)
	}
	later.Expect(resptest.Closed)
	converse(t, local, "PING -> pong")
	converse(t, wide, "PING -> pong")
	_, _ = f.Do(func() {
		if !f.databases[0].replicated.warned {
			t.Error("the pattern got no warning")
		}
	})
}

func TestOnlyAnEmptyDatabaseBecomesReplicated(t *testing.T) {
	f := startReplicated(t, Options{})
	c, blocked, queued := f.dial(), f.dial(), f.dial()
	converse(t, c, "SELECT 2 -> +OK\nSET k v -> +OK")
	if err := f.replicate(2); err == nil {
		t.Fatal("a database with a key has become replicated")
	}
	c.Expect(":1", "DEL", "k")
	converse(t, queued, "SELECT 2 -> +OK\nMULTI -> +OK\nSET q 1 -> +QUEUED")
	blocked.Expect("+OK", "SELECT", "2")
	blocked.Send("BLPOP", "l", "0")
	c.Await("blocked_clients:1", "INFO", "clients")
	if err := f.replicate(2); err != nil {
		t.Fatal(err)
	}
	blocked.Expect("BLPOP " + notAvailable)
	queued.Expect("*[+OK]", "EXEC")
	c.Expect(`"1"`, "GET", "q")
	_, _ = f.Do(func() { f.EndReplication(2) })
	c.Expect(":0", "DBSIZE")
}

func TestScanOfAReplicatedDatabaseHasNumbersForCursors(t *testing.T) {
	c := startReplicated(t, Options{}).dial()
	c.Expect("+OK", "MSET", "a", "1", "b", "1", "c", "1")
	cursor := strings.Split(c.Do("SCAN", "0", "COUNT", "2"), `"`)[1]
	if _, ok := redisdb.ParseInt([]byte(cursor)); !ok {
		t.Errorf("the cursor is %s", cursor)
	}
	c.Expect(`*["0" *["c"]]`, "SCAN", cursor)
	c.Expect("-ERR invalid cursor", "SCAN", cursor+"0")

	table := newCursorTable(time.UnixMicro(100))
	scan := func(cursor string) [][][]byte { return [][][]byte{memorytest.Args("scan", cursor)} }
	for i := range cursorsMax + 1 {
		table.number(scan("0"), [][]byte{fmt.Appendf(nil, "*2\r\n$6\r\n.%05d\r\n*0\r\n", i)})
	}
	for number, want := range map[string]string{"100": "100", "101": ".00001", "10100": ".10000", "10101": "10101"} {
		commands := scan(number)
		if table.resolve(commands); string(commands[0][1]) != want {
			t.Errorf("cursor %s is %s, want %s", number, commands[0][1], want)
		}
	}
}

func TestRatesAndHotKeysOfAReplicatedDatabase(t *testing.T) {
	now := time.Now()
	limited := startReplicated(t, Options{Now: func() time.Time { return now }, Rates: func(int) hot.Rates { return hot.Rates{Keyspace: 4} }})
	converse(t, limited.dial(), "INCR n -> :1\nSETNX a 1 -> no lock\nINCR n -> :2\nINCR n -> :3\nINCR n -> -BUSY\nGET n -> -BUSY")

	c := startReplicated(t, Options{MayKeep: func(_ string, key []byte) bool { return string(key) != "foreign" }}).dial()
	for tries := 0; !strings.Contains(c.Do("HOTKEYS", "GET"), `"busy"`); tries++ {
		if converse(t, c, strings.Repeat("EXISTS foreign busy foreign -> :0\n", 500)); tries == 1000 {
			t.Fatal("the key does not become hot")
		}
	}
	if got := c.Do("HOTKEYS", "GET"); strings.Contains(got, "foreign") {
		t.Errorf("a key that this region does not hold is listed: %s", got)
	}
}

func TestRightsInAReplicatedDatabase(t *testing.T) {
	c := startReplicated(t, Options{Authenticate: onlyWriters}).dial()
	converse(t, c, `
		SET k v -> -NOAUTH
		AUTH writer secret -> +OK
		SET k v -> +OK
		GET k -> -NOPERM
		SET k w GET -> -NOPERM
		INCR n -> -NOPERM
		DEL k n -> :1`)
}

func onlyWriters(user, _ string, _ net.Addr) (api.Rights, error) {
	if user != "writer" {
		return 0, ErrWrongPassword
	}
	return api.Write, nil
}

func TestNoLogShowsAKeyOfOtherRegions(t *testing.T) {
	f := startReplicated(t, Options{MayKeep: func(_ string, key []byte) bool { return string(key) != "foreign" }})
	c, monitor := f.dial(), f.dial()
	converse(t, monitor, "MONITOR -> +OK")
	converse(t, c, `
		CONFIG SET slowlog-log-slower-than 0 -> +OK
		MSET own v foreign secret -> +OK
		MULTI -> +OK
		GET foreign -> +QUEUED
		EXEC -> secret
		GET own -> v`)
	shown := c.Do("SLOWLOG", "GET")
	for range 5 {
		shown += monitor.Receive()
	}
	if strings.Contains(shown, "foreign") || strings.Count(shown, "(redacted)") != 4 || strings.Count(shown, "own") != 2 {
		t.Errorf("the slow log and MONITOR show %s", shown)
	}
}

func TestAWithheldDatabaseRefusesNothingForGood(t *testing.T) {
	f := startReplicated(t, Options{Withheld: func(int) error { return errors.New("no peer has responded") }})
	converse(t, f.dial(), `
		LPUSH l 1 -> -TRYAGAIN no peer has responded
		EVAL return 0 -> -TRYAGAIN no peer has responded
		WATCH k -> -TRYAGAIN no peer has responded`)
}
